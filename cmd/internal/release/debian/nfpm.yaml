# The Debian package. Paths are relative to the directory in which the release program stages it.
name: millrace
version: ${PACKAGE_VERSION}
version_schema: none
arch: ${PACKAGE_ARCH}
section: net
priority: optional
maintainer: The Millrace authors
homepage: https://github.com/millrace/millrace
license: Apache-2.0
description: |-
  distributed event log that speaks the Kafka protocol
  Millrace keeps partitioned topics in compressed segment files and replicates
  each partition with Raft. One binary is the broker and its command line.
depends:
  - adduser
umask: 0o022
contents:
  - src: millrace
    dst: /usr/bin/millrace
    file_info: {mode: 0o755}
  - src: debian/millrace.service
    dst: /usr/lib/systemd/system/millrace.service
    file_info: {mode: 0o644}
  - src: debian/millrace.yaml
    dst: /etc/millrace/millrace.yaml
    type: config|noreplace
    file_info: {mode: 0o644}
  - src: LICENSE
    dst: /usr/share/doc/millrace/copyright
    file_info: {mode: 0o644}
  - src: THIRD_PARTY_NOTICES
    dst: /usr/share/doc/millrace/THIRD_PARTY_NOTICES
    file_info: {mode: 0o644}
  - src: README.md
    dst: /usr/share/doc/millrace/README.md
    file_info: {mode: 0o644}
  - src: CHANGELOG.md
    dst: /usr/share/doc/millrace/CHANGELOG.md
    file_info: {mode: 0o644}
  - src: docs/
    dst: /usr/share/doc/millrace/docs
    file_info: {mode: 0o644}
scripts:
  postinstall: debian/postinst
  preremove: debian/prerm
  postremove: debian/postrm
