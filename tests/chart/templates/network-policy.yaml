{{- if .Values.networkPolicy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db}
spec:
  podSelector: {matchLabels: { {{- .Values.selector -}} }}
  ingress:
  - from:
    - podSelector: {matchLabels: {run: client}}
    - podSelector: {matchLabels: { {{- .Values.selector -}} }}
{{- end }}
