apiVersion: v1
kind: Service
metadata:
  name: {{ include "millrace.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "millrace.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # A broker is ready only with a majority, so the brokers must resolve each other before that.
  publishNotReadyAddresses: true
  selector:
    {{- include "millrace.brokerLabels" . | nindent 4 }}
  # Without appProtocol, a mesh would take the port named http for one without TLS.
  ports:
    - {name: kafka, port: 9092, appProtocol: tcp}
    - {name: rpc, port: 33145, appProtocol: tcp}
    - {name: http, port: 9644, appProtocol: {{ ternary "https" "http" .Values.security.enabled }}}
