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
  ports:
    - {name: kafka, port: 9092}
    - {name: rpc, port: 33145}
    - {name: http, port: 9644}
