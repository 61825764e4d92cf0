{{- /* The objects of the linked manifest, with the values and the usual labels. */}}
{{- range .Files.Get "postgres.yaml" | replace "app: db" .Values.selector | splitList "\n---\n" }}
  {{- $object := fromYaml . }}
  {{- $_ := merge $object.metadata.labels (dict
    "app.kubernetes.io/name" $.Chart.Name
    "app.kubernetes.io/instance" $.Release.Name
    "app.kubernetes.io/managed-by" $.Release.Service
    "helm.sh/chart" (printf "%s-%s" $.Chart.Name $.Chart.Version)) }}
  {{- if eq $object.kind "StatefulSet" }}
    {{- $pod := $object.spec.template.spec }}
    {{- range concat $pod.initContainers $pod.containers }}{{ $_ = set . "image" $.Values.image }}{{ end }}
    {{- if not $.Values.antiAffinity }}{{ $_ = unset $pod "affinity" }}{{ end }}
    {{- $_ = set (first $pod.containers) "resources" $.Values.resources }}
    {{- $pvc := unset (first $object.spec.volumeClaimTemplates).spec "storageClassName" }}
    {{- $_ = set $pvc.resources.requests "storage" $.Values.persistence.size }}
    {{- with $.Values.podManagementPolicy }}{{ $_ = set $object.spec "podManagementPolicy" . }}{{ end }}
    {{- with $.Values.persistence.labels }}{{ $_ = set (first $object.spec.volumeClaimTemplates).metadata "labels" . }}{{ end }}
    {{- with $.Values.persistence.storageClass }}{{ $_ = set $pvc "storageClassName" . }}{{ end }}
  {{- end }}
---
{{ toYaml $object }}
{{- end }}
