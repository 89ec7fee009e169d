apiVersion: v2
name: mainstem
description: A secured cluster of Mainstem, an event-streaming platform that speaks Apache Kafka's protocol
type: application
version: 0.6.0
appVersion: 0.6.0
# For a StatefulSet whose pods count from 1. The suffix admits versions such as 1.31.2-eks-1.
kubeVersion: ">=1.31.0-0"
