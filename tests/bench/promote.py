#!/usr/bin/env python3
"""Measures the write outage of switchovers on the cluster of $KUBECONFIG, and prints Markdown tables.

`writer.py` runs in the network of a node, so it reaches Services through kube-proxy. The outage is the longest time between two
acknowledged writes. All methods are measured in turn, so that other load on the machine affects all of them.
"""

import argparse
import dataclasses
import json
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.parse

import writer

HERE = pathlib.Path(__file__).parent
NODE_NETWORK = "--net=/run/netns/promote-node-3"
# Seconds of writes before and after the command. kube-proxy delays a change that follows another one within a second.
AROUND = 1.2
TIMEOUT = 480
ROUND_TRIPS_MS = [0, 100]
# They end with this process, which keeps their standard input open.
PROXIES = []
POD_NAME = "statefulset.kubernetes.io/pod-name"


def run(*words, **options):
    done = subprocess.run(words, capture_output=True, check=False, text=True, **options)
    if done.returncode != 0:
        raise SystemExit(f"{' '.join(words)} failed with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def kubectl(*words):
    return run("kubectl", *words)


def field(name, path):
    return kubectl("get", name, "-o", f"jsonpath={{{path}}}")


def until(what, look):
    deadline = time.monotonic() + TIMEOUT
    while not (found := look()):
        if time.monotonic() > deadline:
            raise SystemExit(f"not within {TIMEOUT} s: {what}")
        time.sleep(0.5)
    return found


class StatefulSet:
    """Three members from tests/cluster/workloads."""

    def __init__(self, plugin, manifest, name, driver, service=None):
        self.plugin, self.name, self.driver, self.service = plugin, name, driver, service
        self.manifest = HERE.parent / f"cluster/workloads/{manifest}.yaml"
        self.members = [f"{name}-0", f"{name}-1"]

    def ip(self, pod):
        return field(f"pod/{pod}", ".status.podIP")

    def address(self):
        if self.driver == "sentinel":
            return json.dumps({pod: self.ip(pod) for pod in [f"{self.name}-2", *self.members]})
        return ("host=" if self.driver == "postgres" else "") + field(f"service/{self.service}", ".spec.clusterIP")

    def primary(self):
        """Waits until the two other members replicate from it."""

        def look():
            status = subprocess.run([self.plugin, "status", self.name, "-o", "json"], capture_output=True, check=False)
            report = json.loads(status.stdout)["items"][0]
            receiving = sum("value" in (row["lag"] or {}).get("bytes", {}) for row in report["rows"])
            return report["head"]["ready"] == 3 and receiving == 2 and report["head"]["primaries"].get("value")

        return until(f"a primary of {self.name} with two replicas", look)[0]


class Repmgr:
    """Three servers with repmgr in one pod. Clients try all of them, because there is no Service."""

    manifest, driver, members = HERE / "promote.yaml", "postgres", ["1", "2"]

    def address(self):
        ip = field("pod/repmgr", ".status.podIP")
        return f"host={ip},{ip},{ip} port=5432,5433,5434 target_session_attrs=read-write"

    def primary(self):
        kubectl("wait", "pod/repmgr", "--for=condition=Ready", f"--timeout={TIMEOUT}s")
        streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
        psql = ["exec", "repmgr", "--", "/usr/lib/postgresql/17/bin/psql", "-XAtqU", "postgres", "-c", streaming]
        has_standbys = lambda node: kubectl(*psql, "-p", str(5431 + int(node))).strip() == "2"
        return until("a primary of repmgr", lambda: next(filter(has_standbys, self.members), None))


@dataclasses.dataclass
class Method:
    title: str
    servers: object
    # Switches from one member to another. `promote` returns the pause that it has reported, in seconds.
    switch: object
    # Whether a lost write ends the benchmark.
    must_keep_writes: bool = False
    outages: list = dataclasses.field(default_factory=list)
    # By how many seconds each reported pause has exceeded the outage.
    margins: list = dataclasses.field(default_factory=list)
    lost: int = 0


def distant_kubeconfig(round_trip_ms, directory):
    """Returns the path of a kubeconfig for an API server at this distance."""
    if not round_trip_ms:
        return os.environ["KUBECONFIG"]
    config = json.loads(kubectl("config", "view", "--raw", "--minify", "--flatten", "-o", "json"))
    cluster = config["clusters"][0]["cluster"]
    server = urllib.parse.urlparse(cluster["server"])
    delay = [sys.executable, HERE / "delay.py", server.hostname, str(server.port), str(round_trip_ms / 1000)]
    proxy = subprocess.Popen(delay, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    cluster.update({"server": f"https://127.0.0.1:{proxy.stdout.readline().strip()}", "tls-server-name": server.hostname})
    PROXIES.append(proxy)
    path = pathlib.Path(directory, f"{round_trip_ms}.json")
    path.write_text(json.dumps(config))
    return str(path)


def reported_pause(output):
    return float(re.search(r"writes paused for at most ([0-9.]+) s", output)[1])


def promotions(args, title, servers, round_trips=ROUND_TRIPS_MS):
    """`promote` at each distance of the API server."""

    def promote(round_trip_ms):
        environment = {**os.environ, "KUBECONFIG": args.kubeconfigs[round_trip_ms]}
        return lambda _from, to: reported_pause(run(args.plugin, "promote", servers.name, "--to", to, "--yes", env=environment))

    for round_trip_ms in round_trips:
        yield Method(f"`promote`{title}, API server {round_trip_ms} ms away", servers, promote(round_trip_ms), True)


def postgres(args):
    def repmgr(_from, to):
        command = f"/usr/lib/postgresql/17/bin/repmgr -f /var/lib/postgresql/data/{to}/repmgr.conf standby switchover"
        kubectl("exec", "repmgr", "--", *command.split(), "--siblings-follow")

    def patronictl(leader, to):
        kubectl("exec", leader, "--", *f"patronictl switchover pat --leader {leader} --candidate {to} --force".split())

    patroni = StatefulSet(args.plugin, "patroni", "pat", "postgres", "pat")
    yield from promotions(args, "", StatefulSet(args.plugin, "postgres", "db", "postgres", "db-rw"))
    yield Method("`repmgr standby switchover`", Repmgr(), repmgr)
    yield Method("`patronictl switchover`", patroni, patronictl)
    yield from promotions(args, " with Patroni", patroni, [0])


def mysql(args):
    servers = StatefulSet(args.plugin, "mysql", "my", "mysql", "my-rw")

    def graceful_takeover(old, new):
        """The statements of orchestrator's graceful-master-takeover, over open connections, and a hook that changes the Service."""
        source, candidate, sibling = (writer.mysql(servers.ip(pod)) for pod in [old, new, "my-2"])
        source.run("SET PERSIST super_read_only = ON")
        (gtids,) = source.run("SELECT @@gtid_executed").fetchone()
        candidate.run(f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids}', 30)")
        for statement in ["STOP REPLICA", "RESET REPLICA ALL", "SET PERSIST super_read_only = OFF", "SET PERSIST read_only = OFF"]:
            candidate.run(statement)
        kubectl("patch", "service/my-rw", "-p", json.dumps({"spec": {"selector": {POD_NAME: new}}}))
        for replica in [source, sibling]:
            replica.run("STOP REPLICA")
            replica.run(
                f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{new}.my', SOURCE_USER = 'replicator', "
                "SOURCE_PASSWORD = 'not-a-secret-either', SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1"
            )
            replica.run("START REPLICA")

    yield from promotions(args, "", servers)
    yield Method("statements of orchestrator", servers, graceful_takeover)


def mariadb(args):
    servers = StatefulSet(args.plugin, "mariadb", "maria", "mariadb", "maria-rw")

    def graceful_takeover(old, new):
        """As for MySQL."""
        source, candidate, sibling = (writer.mysql(servers.ip(pod)) for pod in [old, new, "maria-2"])
        source.run("SET GLOBAL read_only = ON")
        (gtids,) = source.run("SELECT @@gtid_current_pos").fetchone()
        candidate.run(f"SELECT MASTER_GTID_WAIT('{gtids}', 30)")
        for statement in ["STOP SLAVE", "RESET SLAVE ALL", "SET GLOBAL read_only = OFF"]:
            candidate.run(statement)
        kubectl("patch", "service/maria-rw", "-p", json.dumps({"spec": {"selector": {POD_NAME: new}}}))
        source.run(f"SET GLOBAL gtid_slave_pos = '{gtids}'")
        for replica in [source, sibling]:
            replica.run("STOP SLAVE")
            replica.run(
                f"CHANGE MASTER TO MASTER_HOST = '{new}.maria', MASTER_USER = 'replicator', "
                "MASTER_PASSWORD = 'not-a-secret-either', MASTER_USE_GTID = slave_pos"
            )
            replica.run("START SLAVE")

    yield from promotions(args, "", servers)
    yield Method("statements of orchestrator", servers, graceful_takeover)


def redis(args):
    servers = StatefulSet(args.plugin, "redis-sentinel", "node", "sentinel")

    def sentinel_failover(old, _new):
        writer.redis_sentinel(servers.ip(old)).execute_command("SENTINEL", "FAILOVER", "mymaster")
        until("a new master", lambda: servers.primary() != old)

    yield from promotions(args, "", StatefulSet(args.plugin, "redis", "redis", "redis", "redis-rw"))
    yield from promotions(args, " with Sentinel", servers, [0])
    yield Method("`SENTINEL FAILOVER`", servers, sentinel_failover)


def measure(method):
    servers = method.servers
    old = servers.primary()
    new = next(member for member in servers.members if member != old)
    command = ["nsenter", NODE_NETWORK, sys.executable, HERE / "writer.py", servers.driver, servers.address()]
    client = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    if client.stdout.readline() != "ready\n":
        raise SystemExit("the writer has not started")
    time.sleep(AROUND)
    reported = method.switch(old, new)
    time.sleep(AROUND)
    result = json.loads(client.communicate()[0])
    outage = max(after - before for before, after in zip(result["times"], result["times"][1:]))
    method.outages.append(outage)
    if reported is not None:
        method.margins.append(reported - outage)
    method.lost += result["lost"]
    writes = f"{result['lost']} of {len(result['times']) - 1} writes lost"
    print(f"  {method.title}: {old} -> {new}: {outage:.3f} s, {writes}", file=sys.stderr, flush=True)
    if result["lost"] and method.must_keep_writes:
        raise SystemExit("acknowledged writes are missing")
    if reported is not None and reported < outage:
        raise SystemExit(f"the reported pause of {reported} s is shorter than the outage")


def show(engine, methods, runs):
    print(f"\n{engine}: seconds without an acknowledged write, {runs} runs each, load {os.getloadavg()[0]:.1f}\n")
    print("| | minimum | median | maximum | lost writes |\n|" + " --- |" * 5)
    for method in methods:
        median = statistics.median(method.outages)
        seconds = " | ".join(f"{value:.3f}" for value in [min(method.outages), median, max(method.outages)])
        print(f"| {method.title} | {seconds} | {method.lost} |", flush=True)

    reporting = [method for method in methods if method.margins]
    if reporting:
        print("\nThe reported pause minus the outage:\n")
    for method in reporting:
        print(f"- {method.title}: {min(method.margins):.2f} to {max(method.margins):.2f} s", flush=True)


def main():
    engines = {engine.__name__: engine for engine in [postgres, mysql, mariadb, redis]}
    parser = argparse.ArgumentParser()
    parser.add_argument("engines", nargs="*", default=list(engines))
    parser.add_argument("--plugin", required=True)
    parser.add_argument("--runs", type=int, default=20)
    parser.add_argument("--only", default="", help="a regular expression for the titles of the methods")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        args.kubeconfigs = {round_trip_ms: distant_kubeconfig(round_trip_ms, directory) for round_trip_ms in ROUND_TRIPS_MS}
        for engine in args.engines:
            methods = [method for method in engines[engine](args) if re.search(args.only, method.title)]
            manifests = [f"--filename={manifest}" for manifest in {method.servers.manifest for method in methods}]
            kubectl("apply", *manifests)
            for turn in range(args.runs):
                # In the next turn, each method gets the other direction.
                for method in methods if turn % 2 == 0 else reversed(methods):
                    measure(method)
            show(engine, methods, args.runs)
            kubectl("delete", *manifests)


if __name__ == "__main__":
    main()
