apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "millrace.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
spec:
  # A pod that is not ready may still lead and vote, so the budget holds for it too. It can be
  # evicted while all others are ready.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "millrace.brokerLabels" . | nindent 6 }}
