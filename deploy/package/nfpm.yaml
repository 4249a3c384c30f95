# What the packages hold. `build` sets the variables and makes what is under ${STAGE}.
name: lockkeeper
arch: ${ARCH}
platform: linux
version: ${VERSION}
# As Cargo.toml has it, whatever it looks like.
version_schema: none
section: admin
priority: optional
maintainer: ${MAINTAINER}
description: |
  Upgrades clustered applications that share one database
  Drains and stops the members of a cluster, backs up the database, migrates it on exactly one node,
  and returns each member to service once its health check passes.
license: Apache-2.0

overrides:
  deb:
    depends: ["libc6 (>= ${GLIBC})"]
    # By them a copy of a machine cuts its own network.
    recommends: [nftables, iproute2]
  rpm:
    depends: ["glibc >= ${GLIBC}"]

scripts:
  postinstall: deploy/package/postinst
  preremove: deploy/package/prerm
  postremove: deploy/package/postrm

contents:
  - {src: "${STAGE}/lockkeeper", dst: /usr/bin/lockkeeper, expand: true, file_info: {mode: 0755}}
  - {src: "${STAGE}/lockkeeper.service", dst: /usr/lib/systemd/system/lockkeeper.service, expand: true, file_info: {mode: 0644}}
  - {src: deploy/package/lockkeeper.sysusers, dst: /usr/lib/sysusers.d/lockkeeper.conf, file_info: {mode: 0644}}
  - {src: deploy/package/lockkeeper.tmpfiles, dst: /usr/lib/tmpfiles.d/lockkeeper.conf, file_info: {mode: 0644}}
  - {src: "${STAGE}/man/*.gz", dst: /usr/share/man/man1/, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/bash", dst: /usr/share/bash-completion/completions/lockkeeper, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/fish", dst: /usr/share/fish/vendor_completions.d/lockkeeper.fish, expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/zsh", dst: /usr/share/zsh/vendor-completions/_lockkeeper, expand: true, packager: deb, file_info: {mode: 0644}}
  - {src: "${STAGE}/zsh", dst: /usr/share/zsh/site-functions/_lockkeeper, expand: true, packager: rpm, file_info: {mode: 0644}}
  - {src: deploy/cluster.schema.json, dst: /usr/share/lockkeeper/cluster.schema.json, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/lockkeeper/copyright, file_info: {mode: 0644}}
  - {src: CHANGELOG.md, dst: /usr/share/doc/lockkeeper/CHANGELOG.md, file_info: {mode: 0644}}
  - {src: "${STAGE}/examples", dst: /usr/share/doc/lockkeeper/examples, type: tree, expand: true}
