#!/bin/bash
# Starts the server as user elasticsearch, with every variable that has a dot in its name as a setting.
set -euo pipefail
home=/usr/share/elasticsearch
if [ "$(id -u)" = 0 ]; then
  chown elasticsearch: "$home/data"
  HOME=$home exec setpriv --reuid=elasticsearch --regid=elasticsearch --init-groups "$0" "$@"
fi
# Without mmap, no bootstrap check needs a sysctl of the machine. Its disk may be nearly full.
{
  echo 'xpack.security.enabled: false'
  echo 'node.store.allow_mmap: false'
  echo 'cluster.routing.allocation.disk.threshold_enabled: false'
  tr '\0' '\n' <"/proc/$$/environ" | sed -En 's/^([a-z][a-z0-9_]*(\.[a-z0-9_]+)+)=/\1: /p'
} >"$home/config/elasticsearch.yml"
LD_PRELOAD=$home/open-files.so CLI_JAVA_OPTS=-XX:TieredStopAtLevel=1 exec "$home/bin/elasticsearch" "$@"
