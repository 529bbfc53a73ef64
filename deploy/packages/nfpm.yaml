# The deb and the rpm. deploy/packages/pack sets the variables.
name: sluice
arch: ${ARCH}
version: ${PACKAGE_VERSION}
section: database
maintainer: The Sluice authors
description: |
  Change data capture from Kafka into Delta Lake tables.
  One program is the node, its command line, and a sample pipeline to try it (sluice dev).
license: Apache-2.0
# What postinstall calls.
overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [/bin/sh, /usr/bin/getent, /usr/sbin/useradd]}
rpm:
  summary: Change data capture from Kafka into Delta Lake tables
  buildhost: localhost # else the name of the machine that built it
contents:
  - {dst: /etc/sluice, type: dir, file_info: {mode: 0755}}
  - {dst: /usr/share/doc/sluice, type: dir, file_info: {mode: 0755}}
  - {src: "${BINARY}", dst: /usr/bin/sluice, expand: true, file_info: {mode: 0755}}
  - {src: "${UNIT}", dst: /usr/lib/systemd/system/sluice.service, expand: true, file_info: {mode: 0644}}
  - {src: deploy/packages/sluice.yaml, dst: /etc/sluice/sluice.yaml, type: config|noreplace, file_info: {mode: 0644}}
  - {src: "${MIRROR_UNIT}", dst: /usr/lib/systemd/system/sluice-mirror.service, expand: true, file_info: {mode: 0644}}
  - {src: deploy/systemd/mirror.yaml, dst: /etc/sluice/mirror.yaml, type: config|noreplace, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/sluice/copyright, file_info: {mode: 0644}}
  - {src: "${MANUAL}", dst: /usr/share/doc/sluice/manual, type: tree, expand: true}
scripts:
  postinstall: deploy/packages/postinstall
  preremove: deploy/packages/preremove
