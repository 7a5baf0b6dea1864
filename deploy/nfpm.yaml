# The Debian and RPM packages. release.mk sets the variables.
name: requorum
arch: ${ARCH}
version: ${VERSION}
version_schema: none
epoch: "1" # sorts every version after packages that are named after a commit, such as 9aea0c4
section: admin
priority: optional
maintainer: requorum contributors <requorum@users.noreply.github.com>
homepage: https://github.com/requorum/requorum
license: Apache-2.0
description: |-
  etcd backup and restore with proof
  requorum backs up etcd, rebuilds a lost cluster from the backup with one
  command, and proves that the cluster and its clients work again.
suggests: [age, zstd]
contents:
  # A package owns the directories of a tree, so only our own directories are trees.
  - {src: "${USR}/lib/requorum", dst: /usr/lib/requorum, type: tree, expand: true}
  - {src: "${USR}/share/doc/requorum", dst: /usr/share/doc/requorum, type: tree, expand: true}
  - {src: "${USR}/bin/requorum", dst: /usr/bin/requorum, expand: true}
  - {src: "${USR}/lib/systemd/system/*", dst: /usr/lib/systemd/system/, expand: true}
  - {src: "${USR}/share/man/man1/*", dst: /usr/share/man/man1/, expand: true}
  - {src: "${USR}/share/bash-completion/*/*", dst: /usr/share/bash-completion/completions/, expand: true}
  - {src: "${USR}/share/fish/*/*", dst: /usr/share/fish/vendor_completions.d/, expand: true}
  - {src: "${USR}/share/zsh/*/*", dst: /usr/share/zsh/vendor-completions/, expand: true, packager: deb}
  - {src: "${USR}/share/zsh/*/*", dst: /usr/share/zsh/site-functions/, expand: true, packager: rpm}
  - {dst: /etc/requorum, type: dir, file_info: {mode: 0750}}
scripts:
  postinstall: deploy/debian/postinst
  preremove: deploy/debian/prerm
  postremove: deploy/debian/postrm
overrides:
  deb:
    depends: [passwd]
    recommends: [ca-certificates, openssh-client]
  rpm:
    depends: [/usr/sbin/useradd]
    recommends: [ca-certificates, openssh-clients]
rpm:
  buildhost: localhost # the name of the machine would change the checksum
