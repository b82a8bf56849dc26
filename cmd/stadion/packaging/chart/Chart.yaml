apiVersion: v2
name: stadion
description: Stadion, the drop-in replacement for Marathon, with its etcd, TLS, users, backups and gateway
type: application
# "make release" and "make image" set both versions, and the image.
version: 0.0.0
appVersion: 0.0.0
kubeVersion: ">=1.30.0-0"
keywords: [marathon, mesos, scheduler]
annotations:
  # The default image is not a value, because "helm upgrade --reuse-values" keeps the values of the previous chart.
  stadion.io/image: stadion:latest
