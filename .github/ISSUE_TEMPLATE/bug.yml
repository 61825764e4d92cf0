name: Bug
description: A wrong screen, a wrong refusal, or a change that did not do what its plan said
labels: [bug]
body:
  - type: textarea
    id: output
    attributes:
      label: Command and output
      description: For a change, also the output of `kubectl stateful history NAME --run ID`.
      render: console
    validations:
      required: true
  - type: textarea
    id: expected
    attributes:
      label: What did you expect?
    validations:
      required: true
  - type: textarea
    id: snapshot
    attributes:
      label: Snapshot
      description: >
        Attach the file from `kubectl stateful report NAME -n NAMESPACE > report.json`. It lets us see the same screen. It has no
        Secrets, but it has the names of your objects and nodes: read it first.
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: Of the plugin (`kubectl stateful --version`), Kubernetes, the database, and its chart or operator.
    validations:
      required: true
