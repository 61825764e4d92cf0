# Keys for k9s: copy this file to ~/.config/k9s/plugins/stateful.yaml. Each change shows its plan and asks first.
plugins:
  stateful-status:
    shortCut: Shift-H
    description: DB status
    scopes: [statefulsets, pods]
    command: sh
    args:
      - -c
      - &run 'kubectl stateful "$@"; printf "Press Enter to return to k9s"; read -r _'
      - sh
      - status
      - $NAME
      - --namespace=$NAMESPACE
      - --context=$CONTEXT
  stateful-exec:
    shortCut: Shift-Q
    description: DB client
    scopes: [statefulsets, pods]
    dangerous: true
    command: sh
    args:
      - -c
      - *run
      - sh
      - exec
      - $NAME
      - --namespace=$NAMESPACE
      - --context=$CONTEXT
  stateful-promote:
    shortCut: Shift-W
    description: DB switchover
    scopes: [statefulsets]
    dangerous: true
    command: sh
    args:
      - -c
      - *run
      - sh
      - promote
      - $NAME
      - --namespace=$NAMESPACE
      - --context=$CONTEXT
  stateful-restart:
    shortCut: Shift-E
    description: DB restart
    scopes: [statefulsets]
    dangerous: true
    command: sh
    args:
      - -c
      - *run
      - sh
      - restart
      - $NAME
      - --namespace=$NAMESPACE
      - --context=$CONTEXT
  stateful-node:
    shortCut: Shift-H
    description: DB members
    scopes: [nodes]
    command: sh
    args:
      - -c
      - *run
      - sh
      - status
      - --node
      - $NAME
      - --context=$CONTEXT
  stateful-drain:
    shortCut: Shift-E
    description: DB drain
    scopes: [nodes]
    dangerous: true
    command: sh
    args:
      - -c
      - *run
      - sh
      - drain
      - $NAME
      - --context=$CONTEXT
