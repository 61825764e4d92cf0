# Prometheus rules for `kubectl stateful status -A -o prometheus`, run every minute. See docs/tasks/alerts.md.
groups:
  - name: kubectl-stateful
    rules:
      - alert: StatefulCritical
        expr: stateful_finding{severity="critical"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }}: {{ $labels.code }}"
          description: "Run: kubectl stateful status {{ $labels.name }} -n {{ $labels.namespace }}"
      - alert: StatefulUnhealthy
        expr: stateful_healthy == 0 unless on (namespace, name) stateful_finding{severity="critical"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} is not healthy"
          description: "Run: kubectl stateful status {{ $labels.name }} -n {{ $labels.namespace }}"
      - alert: StatefulDeploymentAtRisk
        expr: stateful_deployment_at_risk == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.name }} may run two database servers on one PVC"
          description: "Run: kubectl stateful status -n {{ $labels.namespace }}"
      # Without this rule, a job that has stopped looks like healthy databases.
      - alert: StatefulStatusMissing
        expr: time() - stateful_status_timestamp_seconds > 300 or absent(stateful_healthy)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The status of the databases is missing or out of date"
