{{/* The name of the StatefulSet and the Service. Kubernetes adds 11 characters to it for a label,
which may have 63. It is not shortened, since the certificate has it too. */}}
{{- define "millrace.name" -}}
  {{- $default := .Release.Name -}}
  {{- if not .Chart.IsRoot -}}
    {{- /* The parent's own Service may have the release's name. */ -}}
    {{- $default = print .Release.Name "-" .Chart.Name -}}
  {{- end -}}

  {{- $name := .Values.fullnameOverride | default $default -}}
  {{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) -}}
    {{- fail (printf "%q cannot name a Service and a StatefulSet: use at most 52 lower-case letters, digits and -, with a letter first, as the release's name or as fullnameOverride" $name) -}}
  {{- end -}}
  {{- $name -}}
{{- end -}}

{{/* The Service's host name. It leaves the cluster's domain to the pods' search path. */}}
{{- define "millrace.host" -}}
  {{- include "millrace.name" . }}.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "millrace.catalogHost" -}}
  {{- include "millrace.name" . }}-catalog.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "millrace.tlsSecret" -}}
  {{- .Values.security.tlsSecret | default (printf "%s-tls" (include "millrace.name" .)) -}}
{{- end -}}

{{- define "millrace.adminSecret" -}}
  {{- .Values.security.adminSecret | default (printf "%s-admin" (include "millrace.name" .)) -}}
{{- end -}}

{{- define "millrace.image" -}}
  {{- $image := .Values.image -}}
  {{- if $image.digest -}}
    {{- $image.repository }}@{{ $image.digest -}}
  {{- else -}}
    {{- $image.repository }}:{{ $image.tag | default .Chart.AppVersion -}}
  {{- end -}}
{{- end -}}

{{/* The labels of everything. They have no version, so a new chart alone restarts no pod. */}}
{{- define "millrace.labels" -}}
app.kubernetes.io/name: millrace
app.kubernetes.io/instance: {{ include "millrace.name" . | quote }}
{{- end -}}

{{/* The labels that select the brokers, and no hook's pod. A selector cannot be changed. */}}
{{- define "millrace.brokerLabels" -}}
{{ include "millrace.labels" . }}
app.kubernetes.io/component: broker
{{- end -}}

{{/* The labels of the pod of a hook, which is .component, as JSON. */}}
{{- define "millrace.hookLabels" -}}
  {{- $labels := include "millrace.labels" .root | fromYaml -}}
  {{- $_ := set $labels "app.kubernetes.io/component" .component -}}
  {{- $added := .root.Values.apply.podLabels | default dict -}}
  {{- merge $labels $added | toJson -}}
{{- end -}}
