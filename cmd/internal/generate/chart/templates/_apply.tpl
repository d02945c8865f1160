{{/* Prints the Job's files by their paths, as JSON. It gets the value apply. */}}
{{- define "millrace.applyFiles" -}}
  {{- $files := dict -}}
  {{- include "millrace.flatten" (dict "from" .extraFiles "into" $files "prefix" "") -}}
  {{- $_ := set $files "system.yaml" .file -}}
  {{- toJson $files -}}
{{- end -}}

{{/* The data of a ConfigMap with those files. A key cannot have a slash, so they are numbered. */}}
{{- define "millrace.applyData" -}}
{{- $files := include "millrace.applyFiles" . | fromJson -}}
{{- range $index, $path := keys $files | sortAlpha }}
file-{{ $index }}: {{ get $files $path | quote }}
{{- end }}
{{- end -}}

{{/* The volume that gives the files of .apply in .configMap their paths. */}}
{{- define "millrace.applyVolume" -}}
{{- $files := include "millrace.applyFiles" .apply | fromJson -}}
- name: files
  configMap:
    name: {{ quote .configMap }}
    items:
      {{- range $index, $path := keys $files | sortAlpha }}
      - {key: file-{{ $index }}, path: {{ quote $path }}}
      {{- end }}
{{- end -}}

{{/* The variables of the file, for a container. It gets the value apply. */}}
{{- define "millrace.applyEnv" -}}
{{- range $key, $value := .env }}
- name: {{ quote $key }}
  value: {{ include "millrace.literal" (include "millrace.text" (dict "key" $key "value" $value)) }}
{{- end }}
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
