{{- $apply := .Values.apply -}}
{{- if $apply.file -}}
{{- $name := printf "%s-apply" (include "millrace.name" .) -}}

{{- /* A file has a colon or several lines, and a path has neither. */ -}}
{{- if not (regexMatch "[:\n]" $apply.file) -}}
  {{- fail (printf "apply.file takes the text of a file, not its name: use --set-file apply.file=%s" $apply.file) -}}
{{- end -}}

{{- $files := dict -}}
{{- include "millrace.flatten" (dict "from" $apply.extraFiles "into" $files "prefix" "") -}}
{{- range $path, $_ := $files -}}
  {{- if or (isAbs $path) (hasPrefix ".." $path) (ne $path (clean $path)) -}}
    {{- fail (printf "apply.extraFiles: %q must be a plain path below the file's directory, such as schemas/money.proto" $path) -}}
  {{- end -}}
  {{- if or (eq $path "system.yaml") (hasPrefix "secrets/" $path) -}}
    {{- fail (printf "apply.extraFiles: %q is taken: system.yaml is apply.file, and secrets/ has the keys of apply.secret" $path) -}}
  {{- end -}}
{{- end -}}
{{- $_ := set $files "system.yaml" $apply.file -}}
{{- $paths := keys $files | sortAlpha -}}

{{- /* Under a fixed name, a rollback would hand an older file to a Job that is still waiting. */ -}}
{{- $configMap := printf "%s-%s" $name (toJson $files | sha256sum | trunc 10) -}}

apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ quote $configMap }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
# A key cannot have a slash, so the Job's volume gives the files their paths.
data:
  {{- range $index, $path := $paths }}
  file-{{ $index }}: {{ get $files $path | quote }}
  {{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
  annotations:
    # Not after a rollback: an older file could shorten a retention, or delete a topic.
    helm.sh/hook: post-install,post-upgrade
    # The Job stays for its log, which has the plan.
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  # What apply has refused once, it would refuse again.
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      {{- $labels := include "millrace.labels" . | fromYaml }}
      {{- $_ := set $labels "app.kubernetes.io/component" "apply" }}
      labels: {{ merge $labels ($apply.podLabels | default dict) | toJson }}
      {{- with $apply.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "millrace.podSettings" . | nindent 6 }}
      restartPolicy: Never
      initContainers:
        - name: wait
          {{- include "millrace.containerSettings" . | nindent 10 }}
          args: [cluster, health, --exit-when-healthy, --timeout={{ $apply.timeout }}]
          env:
            {{- include "millrace.clientEnv" . | nindent 12 }}
          resources: {{ $apply.resources | default dict | toJson }}
          {{- if .Values.security.enabled }}
          volumeMounts:
            {{- include "millrace.secretMounts" . | nindent 12 }}
          {{- end }}
      containers:
        - name: apply
          {{- include "millrace.containerSettings" . | nindent 10 }}
          args:
            - apply
            - -f
            - /etc/millrace/apply/system.yaml
            # Without "helm --wait", brokers restart meanwhile.
            - --timeout=2m
            {{- if $apply.allowDataLoss }}
            - -y
            {{- end }}
          env:
            {{- include "millrace.clientEnv" . | nindent 12 }}
            {{- range $key, $value := $apply.env }}
            - name: {{ quote $key }}
              value: {{ include "millrace.literal" (include "millrace.text" (dict "key" $key "value" $value)) }}
            {{- end }}
          resources: {{ $apply.resources | default dict | toJson }}
          volumeMounts:
            - {name: files, mountPath: /etc/millrace/apply, readOnly: true}
            {{- if $apply.secret }}
            - {name: secrets, mountPath: /etc/millrace/apply/secrets, readOnly: true}
            {{- end }}
            {{- if .Values.security.enabled }}
            {{- include "millrace.secretMounts" . | nindent 12 }}
            {{- end }}
      volumes:
        - name: files
          configMap:
            name: {{ quote $configMap }}
            items:
              {{- range $index, $path := $paths }}
              - {key: file-{{ $index }}, path: {{ quote $path }}}
              {{- end }}
        {{- with $apply.secret }}
        - name: secrets
          secret: {secretName: {{ quote . }}}
        {{- end }}
        {{- if .Values.security.enabled }}
        # The Job does not get the brokers' key.
        - name: tls
          secret:
            secretName: {{ include "millrace.tlsSecret" . | quote }}
            items: [{key: ca.crt, path: ca.crt}]
        - name: admin
          secret:
            secretName: {{ include "millrace.adminSecret" . | quote }}
            items: [{key: password, path: password}]
        {{- end }}
{{- end }}
