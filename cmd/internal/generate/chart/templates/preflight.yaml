{{- if .Values.preflight -}}
{{- $connected := include "millrace.isConnected" . -}}

{{- /* Before an install, a parent chart has not created what the pod may need. */ -}}
{{- $hooks := list "pre-upgrade" "pre-rollback" -}}
{{- if and $connected .Chart.IsRoot -}}
  {{- $hooks = append $hooks "pre-install" -}}
{{- end -}}

# Shows that a pod with the brokers' image and settings can start, and that no broker which the cluster
# needs is about to go. It is no Job, so that Helm gets the API server's reason for refusing it.
apiVersion: v1
kind: Pod
metadata:
  name: {{ printf "%s-preflight" (include "millrace.name" .) | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "millrace.hookLabels" (dict "root" . "component" "preflight") }}
  annotations:
    helm.sh/hook: {{ join "," $hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    {{- with .Values.apply.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "millrace.podSettings" . | nindent 2 }}
  {{- /* Argo CD, which renders without a connection, runs this before its first sync too. */}}
  {{- if $connected }}
  {{- include "millrace.podAccountAndPriority" . | nindent 2 }}
  {{- end }}
  restartPolicy: Never
  containers:
    - name: preflight
      {{- include "millrace.containerSettings" . | nindent 6 }}
      args:
        - cluster
        - pre-scale
        - {{ int .Values.replicas | quote }}
        {{- /* Any other upgrade may be the one that starts or repairs the cluster. */}}
        {{- if not (include "millrace.scalesDown" .) }}
        - --if-reachable
        {{- end }}
      env:
        {{- include "millrace.clientEnv" . | nindent 8 }}
      resources: {{ .Values.apply.resources | default dict | toJson }}
      {{- if .Values.security.enabled }}
      volumeMounts:
        {{- include "millrace.secretMounts" . | nindent 8 }}
      {{- end }}
  {{- if .Values.security.enabled }}
  volumes:
    {{- include "millrace.clientVolumes" (dict "root" . "optional" true) | nindent 4 }}
  {{- end }}
{{- end }}
