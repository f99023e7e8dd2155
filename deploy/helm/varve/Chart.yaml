apiVersion: v2
name: varve
description: A Kafka-compatible log broker with its history in a bucket and its metadata in Postgres
type: application
version: 0.3.0
# From 1.28 on, a pod of a StatefulSet has its ordinal in a label. That is its node.id.
kubeVersion: ">=1.28.0-0"
