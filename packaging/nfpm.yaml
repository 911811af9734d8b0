# The deb and the rpm; packaging/build fills dist/ and sets VERSION and ARCH.
name: phxsql
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: database
priority: optional
maintainer: The PhxSQL maintainers
homepage: https://github.com/phxsql/phxsql
license: Apache-2.0
description: |
  Highly available, strongly consistent MySQL cluster
  Wraps an unmodified MySQL server on each node. Every transaction is on the disks of
  a majority before its COMMIT returns, and the cluster elects a new master by itself.

contents:
  - {src: "../dist/${ARCH}/phxsql", dst: /usr/bin/phxsql, expand: true}
  - {src: ../internal/cluster/members/setup/phxsql.service, dst: /usr/lib/systemd/system/phxsql.service}
  - {src: ../internal/cluster/members/setup/needrestart.conf, dst: /etc/needrestart/conf.d/phxsql.conf, type: config, file_info: {mode: 0644}}
  - {src: ../dist/share/phxsql.1.gz, dst: /usr/share/man/man1/phxsql.1.gz}
  - {src: ../dist/share/phxsql.bash, dst: /usr/share/bash-completion/completions/phxsql}
  - {src: ../dist/share/phxsql.fish, dst: /usr/share/fish/vendor_completions.d/phxsql.fish}
  - {src: ../dist/share/_phxsql, dst: /usr/share/zsh/vendor-completions/_phxsql, packager: deb}
  - {src: ../dist/share/_phxsql, dst: /usr/share/zsh/site-functions/_phxsql, packager: rpm}
  - {src: helm/phxsql/rules.yml, dst: /usr/share/phxsql/phxsql.rules.yml}
  - {src: monitoring/phxsql.dashboard.json, dst: /usr/share/phxsql/phxsql.dashboard.json}
  - {src: ../LICENSE, dst: /usr/share/doc/phxsql/copyright}
  # 'phxsql setup' writes node.toml beside it, which no package ever touches.
  - {src: ../internal/admin/config/sample.toml, dst: /etc/phxsql/node.toml.sample, type: config, file_info: {mode: 0644}}
  - {dst: /etc/phxsql, type: dir, file_info: {mode: 0750, group: phxsql}}
  - {dst: /var/lib/phxsql, type: dir, file_info: {mode: 0750, owner: phxsql, group: phxsql}}

overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [shadow-utils]}

scripts:
  preinstall: preinstall.sh
  postinstall: postinstall.sh
  preremove: preremove.sh
  postremove: postremove.sh
