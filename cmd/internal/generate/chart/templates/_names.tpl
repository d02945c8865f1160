{{/* The name of the StatefulSet and the Service. Kubernetes adds 11 characters to it for a label,
which may have 63. It is not shortened, since the certificate has it too. */}}
{{- define "millrace.name" -}}
  {{- $name := .Values.fullnameOverride | default .Release.Name -}}
  {{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) -}}
    {{- fail (printf "%q cannot name a Service and a StatefulSet: use at most 52 lower-case letters, digits and -, with a letter first, as the release's name or as fullnameOverride" $name) -}}
  {{- end -}}
  {{- $name -}}
{{- end -}}

{{/* The Service's host name. It leaves the cluster's domain to the pods' search path. */}}
{{- define "millrace.host" -}}
  {{- include "millrace.name" . }}.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "millrace.tlsSecret" -}}
  {{- .Values.security.tlsSecret | default (printf "%s-tls" (include "millrace.name" .)) -}}
{{- end -}}

{{- define "millrace.adminSecret" -}}
  {{- .Values.security.adminSecret | default (printf "%s-admin" (include "millrace.name" .)) -}}
{{- end -}}

{{- define "millrace.image" -}}
  {{- $image := .Values.image -}}
  {{- $repository := required "image.repository is not set: no image is published, so push the one that \"make dist\" writes to your registry, and name it" $image.repository | default "" -}}
  {{- if regexMatch "[:@][^/]*$" $repository -}}
    {{- fail (printf "image.repository %q has a tag or digest: move that to image.tag or image.digest" $repository) -}}
  {{- end -}}

  {{- /* Only the node would notice such a name. "helm lint" gets here without a repository. */ -}}
  {{- $registry := `([A-Za-z0-9.-]+|\[[0-9A-Fa-f:]+\])(:[0-9]+)?` -}}
  {{- $word := `[a-z0-9]+([._-]+[a-z0-9]+)*` -}}
  {{- $wellFormed := regexMatch (printf "^(%s/)?%s(/%s)*$" $registry $word $word) $repository -}}
  {{- if and $repository (not $wellFormed) -}}
    {{- fail (printf "image.repository %q cannot name an image: write it like registry.example.com/team/millrace, in lower case and without https:// or oci://" $repository) -}}
  {{- end -}}

  {{- if $image.digest -}}
    {{- $repository }}@{{ $image.digest -}}
  {{- else -}}
    {{- $repository }}:{{ $image.tag | default .Chart.AppVersion -}}
  {{- end -}}
{{- end -}}

{{/* The labels of everything. They have no version, so a new chart alone restarts no pod. */}}
{{- define "millrace.labels" -}}
app.kubernetes.io/name: millrace
app.kubernetes.io/instance: {{ include "millrace.name" . | quote }}
{{- end -}}

{{/* The labels that select the brokers, and not the Job's pod. A selector cannot be changed. */}}
{{- define "millrace.brokerLabels" -}}
{{ include "millrace.labels" . }}
app.kubernetes.io/component: broker
{{- end -}}
