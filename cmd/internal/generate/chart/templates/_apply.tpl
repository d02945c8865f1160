{{/* Prints the Job's files by their paths, as JSON. It gets the value apply. */}}
{{- define "millrace.applyFiles" -}}
  {{- $files := dict -}}
  {{- include "millrace.flatten" (dict "from" .extraFiles "into" $files "prefix" "") -}}
  {{- $_ := set $files "system.yaml" .file -}}
  {{- toJson $files -}}
{{- end -}}

{{/* Prints an id of the file with its variables, which is all that decides what it deletes. */}}
{{- define "millrace.applyID" -}}
  {{- $content := list .file (.env | default dict) | toJson -}}
  file-{{ sha256sum $content | trunc 10 }}
{{- end -}}

{{/* Prints how many seconds the Job may take: its wait for the cluster, and ten minutes more. */}}
{{- define "millrace.applyDeadline" -}}
  {{- $start := now -}}
  {{- $end := $start | mustDateModify .timeout | mustDateModify "10m" -}}
  {{- sub (unixEpoch $end) (unixEpoch $start) -}}
{{- end -}}
