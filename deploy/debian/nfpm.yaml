# The Debian package, for `make dist`. The paths are relative to the repository's root.
name: lattice
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: admin
priority: optional
maintainer: The Lattice authors <lattice@localhost>
license: Apache-2.0
description: |
  self-hosted platform for container apps
  Lattice runs container images on one machine or a few, gives each app a URL,
  and moves it when its machine dies. The package also contains the client, ltc.
recommends: [btrfs-progs, git, nftables, restic]
contents:
  - { src: "${BINARY}", dst: /usr/bin/lattice, expand: true, file_info: { mode: 0755 } }
  - { src: lattice, dst: /usr/bin/ltc, type: symlink }
  - { src: build/deb/usr/share, dst: /usr/share, type: tree }
  - { src: LICENSE, dst: /usr/share/doc/lattice/copyright }
  - { src: THIRD_PARTY_NOTICES, dst: /usr/share/doc/lattice/THIRD_PARTY_NOTICES }
scripts:
  postinstall: deploy/debian/postinst
  postremove: deploy/debian/postrm
