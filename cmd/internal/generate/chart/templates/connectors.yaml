{{- $connectors := .Values.connectors -}}
{{- if $connectors.replicas -}}
{{- $name := printf "%s-connectors" (include "millrace.name" .) -}}
{{- $selector := include "millrace.labels" . | fromYaml -}}
{{- $_ := set $selector "app.kubernetes.io/component" "connectors" -}}
{{- /* The files are read only at a start, so a change has to replace the pods. */ -}}
{{- $annotations := dict "millrace/files" (include "millrace.applyFiles" .Values.apply | sha256sum) -}}

apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
data:
  {{- include "millrace.applyData" .Values.apply | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
spec:
  replicas: {{ int $connectors.replicas }}
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ merge dict $selector ($connectors.podLabels | default dict) | toJson }}
      annotations: {{ merge $annotations ($connectors.podAnnotations | default dict) | toJson }}
    spec:
      {{- include "millrace.podSettings" . | nindent 6 }}
      {{- include "millrace.connectorAccountAndPriority" . | nindent 6 }}
      containers:
        - name: connectors
          {{- include "millrace.connectorContainer" . | nindent 10 }}
          args: [connector, run, -f, /etc/millrace/apply/system.yaml, "--metrics-addr=:9645", --wait]
          ports:
            - {name: metrics, containerPort: 9645}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          # Not /readyz: that needs the user and the ACLs, and "helm --wait" and Argo CD start the Job
          # that creates them only once these pods are ready.
          readinessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ $connectors.resources | default dict | toJson }}
      volumes:
        {{- include "millrace.connectorVolumes" . | nindent 8 }}
---
# Fails the release if the connectors lack a secret or a right once the file has been applied.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ printf "%s-check" (include "millrace.name" .) | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{ include "millrace.hookLabels" (dict "root" . "component" "check") }}
      annotations: {{ .Values.apply.podAnnotations | default dict | toJson }}
    spec:
      {{- include "millrace.podSettings" . | nindent 6 }}
      {{- include "millrace.connectorAccountAndPriority" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: check
          {{- include "millrace.connectorContainer" . | nindent 10 }}
          args: [connector, check, -f, /etc/millrace/apply/system.yaml, --timeout=2m]
          resources: {{ .Values.apply.resources | default dict | toJson }}
      volumes:
        {{- include "millrace.connectorVolumes" . | nindent 8 }}
{{- end }}
