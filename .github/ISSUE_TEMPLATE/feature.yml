name: Feature
description: A command, an engine, a chart or an operator that is missing
labels: [enhancement]
body:
  - type: textarea
    id: task
    attributes:
      label: What do you need to do, and how do you do it today?
    validations:
      required: true
  - type: textarea
    id: snapshot
    attributes:
      label: Snapshot
      description: >
        For an engine, a chart or an operator, attach the file from `kubectl stateful report NAME -n NAMESPACE > report.json` of a
        healthy installation. It has no Secrets, but it has the names of your objects and nodes: read it first.
