{{/* The settings that all pods share. */}}
{{- define "millrace.podSettings" -}}
# The links would be variables that begin with MILLRACE_, as the program's own settings do.
enableServiceLinks: false
automountServiceAccountToken: false
{{- $security := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- /* OpenShift assigns the user and the group itself, and rejects any other. */}}
{{- if not (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
  {{- $_ := set $security "fsGroup" 65532 }}
{{- end }}
{{- $_ := set $security "fsGroupChangePolicy" "OnRootMismatch" }}
{{- range $key, $value := .Values.podSecurityContext }}
  {{- $_ := set $security $key $value }}
{{- end }}
securityContext: {{ toJson $security }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end -}}

{{/* The service account, which may bring pull secrets, and the priority class. */}}
{{- define "millrace.podAccountAndPriority" -}}
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end -}}

{{/* The settings of every container. */}}
{{- define "millrace.containerSettings" -}}
image: {{ include "millrace.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy | default "IfNotPresent" }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* The variables with which commands in a container reach the cluster, without a login. */}}
{{- define "millrace.clusterEnv" -}}
- {name: MILLRACE_BROKERS, value: "{{ include "millrace.host" . }}:9092"}
{{- if .Values.security.enabled }}
- {name: MILLRACE_TLS_CA, value: /etc/millrace/tls/ca.crt}
{{- end }}
{{- end -}}

{{/* Those variables, and the superuser's login. */}}
{{- define "millrace.clientEnv" -}}
{{ include "millrace.clusterEnv" . }}
{{- if .Values.security.enabled }}
- {name: MILLRACE_USER, value: admin}
- {name: MILLRACE_PASSWORD_FILE, value: /etc/millrace/admin/password}
{{- end }}
{{- end -}}

{{/* The mounts of the two Secrets. They have no subPath, which would keep a renewed certificate out. */}}
{{- define "millrace.secretMounts" -}}
{{ include "millrace.tlsMount" . }}
- {name: admin, mountPath: /etc/millrace/admin, readOnly: true}
{{- end -}}

{{- define "millrace.tlsMount" -}}
- {name: tls, mountPath: /etc/millrace/tls, readOnly: true}
{{- end -}}

{{/* The volumes for those mounts in a pod that is only a client, and so does not get the brokers' key.
With .optional, the pod does not wait for the Secrets. */}}
{{- define "millrace.clientVolumes" -}}
{{ include "millrace.caVolume" . }}
- name: admin
  secret:
    secretName: {{ include "millrace.adminSecret" .root | quote }}
    items: [{key: password, path: password}]
    optional: {{ .optional }}
{{- end -}}

{{- define "millrace.caVolume" -}}
- name: tls
  secret:
    secretName: {{ include "millrace.tlsSecret" .root | quote }}
    items: [{key: ca.crt, path: ca.crt}]
    optional: {{ .optional }}
{{- end -}}
