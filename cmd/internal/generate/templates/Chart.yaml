apiVersion: v2
name: millrace
description: A cluster of Millrace, a Kafka-compatible event log
version: [[quote .ChartVersion]]
appVersion: [[quote .ImageTag]]
# A pod's index has been a label since 1.28. "-0" admits versions such as v1.30.2-eks-1.
kubeVersion: ">=1.28.0-0"
