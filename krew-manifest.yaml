# Template of the krew manifest. `make dist` fills in version and checksums, and writes dist/stateful.yaml with the
# platforms whose archives exist in dist/.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: stateful
spec:
  version: "v{{version}}"
  homepage: https://github.com/kubectl-stateful/kubectl-stateful
  shortDescription: Operate stateful workloads on plain StatefulSets
  description: |
    Shows each pod of a StatefulSet with its PVC, node, role, replication lag
    and sessions, and whether it is safe to stop now. Findings name the problem
    and the command to run next.

    Also scales down (draining each member first), switches over or fails over to
    another primary, restarts, resizes and rebuilds members, and migrates them with
    their volumes. Every change is a plan that you confirm, and can be resumed.

    Works with the pods and volumes of any StatefulSet, and knows the roles of
    PostgreSQL, MySQL, MariaDB, Redis, MongoDB, Kafka, etcd and others. Needs no
    operator: a change runs helper pods for its duration, and keeps its journal in
    a ConfigMap.
  caveats: |
    For shell completion on Linux and macOS, with ~/.local/bin on your PATH:

      mkdir -p ~/.local/bin && ln -sf "$(command -v kubectl-stateful)" ~/.local/bin/kubectl_complete-stateful
  platforms:
    # linux_amd64
    - selector:
        matchLabels:
          os: linux
          arch: amd64
      uri: https://github.com/kubectl-stateful/kubectl-stateful/releases/download/v{{version}}/kubectl-stateful_v{{version}}_linux_amd64.tar.gz
      sha256: "{{sha256}}"
      bin: kubectl-stateful
      files:
        - from: kubectl-stateful
          to: .
        - from: completions/kubectl_complete-stateful
          to: .
        - from: man
          to: .
        - from: LICENSE
          to: .
    # linux_arm64
    - selector:
        matchLabels:
          os: linux
          arch: arm64
      uri: https://github.com/kubectl-stateful/kubectl-stateful/releases/download/v{{version}}/kubectl-stateful_v{{version}}_linux_arm64.tar.gz
      sha256: "{{sha256}}"
      bin: kubectl-stateful
      files:
        - from: kubectl-stateful
          to: .
        - from: completions/kubectl_complete-stateful
          to: .
        - from: man
          to: .
        - from: LICENSE
          to: .
    # darwin_amd64
    - selector:
        matchLabels:
          os: darwin
          arch: amd64
      uri: https://github.com/kubectl-stateful/kubectl-stateful/releases/download/v{{version}}/kubectl-stateful_v{{version}}_darwin_amd64.tar.gz
      sha256: "{{sha256}}"
      bin: kubectl-stateful
      files:
        - from: kubectl-stateful
          to: .
        - from: completions/kubectl_complete-stateful
          to: .
        - from: man
          to: .
        - from: LICENSE
          to: .
    # darwin_arm64
    - selector:
        matchLabels:
          os: darwin
          arch: arm64
      uri: https://github.com/kubectl-stateful/kubectl-stateful/releases/download/v{{version}}/kubectl-stateful_v{{version}}_darwin_arm64.tar.gz
      sha256: "{{sha256}}"
      bin: kubectl-stateful
      files:
        - from: kubectl-stateful
          to: .
        - from: completions/kubectl_complete-stateful
          to: .
        - from: man
          to: .
        - from: LICENSE
          to: .
    # windows_amd64
    - selector:
        matchLabels:
          os: windows
          arch: amd64
      uri: https://github.com/kubectl-stateful/kubectl-stateful/releases/download/v{{version}}/kubectl-stateful_v{{version}}_windows_amd64.tar.gz
      sha256: "{{sha256}}"
      bin: kubectl-stateful.exe
      files:
        - from: kubectl-stateful.exe
          to: .
        - from: completions/kubectl_complete-stateful
          to: .
        - from: man
          to: .
        - from: LICENSE
          to: .
    # windows_arm64
    - selector:
        matchLabels:
          os: windows
          arch: arm64
      uri: https://github.com/kubectl-stateful/kubectl-stateful/releases/download/v{{version}}/kubectl-stateful_v{{version}}_windows_arm64.tar.gz
      sha256: "{{sha256}}"
      bin: kubectl-stateful.exe
      files:
        - from: kubectl-stateful.exe
          to: .
        - from: completions/kubectl_complete-stateful
          to: .
        - from: man
          to: .
        - from: LICENSE
          to: .
