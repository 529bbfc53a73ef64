apiVersion: v2
name: sluice
description: Change data capture from Kafka into Delta Lake tables
type: application
version: 0.2.0
appVersion: "0.1.0"
