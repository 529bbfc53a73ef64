apiVersion: v2
name: sluice
description: Change data capture from Kafka into Delta Lake tables
type: application
# Both repeat the number in internal/release.
version: 0.13.0
appVersion: "0.13.0"
