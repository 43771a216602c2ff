apiVersion: v2
name: holdfast
description: A durable, replicated key-value server that speaks the Redis protocol
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.30.0-0"  # for ordinals.start, the pod-index label and preStop.sleep
