#!/bin/bash
# layer.sh SYSTEM LAYER PACKAGE...: installs Debian packages on top of the root file system SYSTEM, which stays as it is.
# LAYER gets the difference, as a layer for overlayfs. It appears complete or not at all. No service is enabled.
set -eu -o pipefail
system=$1 layer=$2
shift 2
work=$layer.part
rm -rf "$work"
mkdir -p "$work"/{upper/debs,work,root}

# This machine's apt fetches what SYSTEM lacks, so the installation needs no network.
missing=$(apt-get -o Dir::State::status="$system/var/lib/dpkg/status" --simulate --no-install-recommends install "$@" |
	awk '/^Inst/ { print $2 }')
(cd "$work/upper/debs" && xargs apt-get -qq -o APT::Sandbox::User=root download <<<"$missing")

install -D /dev/stdin "$work/upper/usr/sbin/policy-rc.d" <<<$'#!/bin/sh\nexit 101'
install -D -m 644 /dev/stdin "$work/upper/etc/postgresql-common/createcluster.d/none.conf" <<<'create_main_cluster = false'
unshare --mount --net --pid --fork --kill-child sh -ec '
	mount -t overlay -o "lowerdir=$0,upperdir=$1/upper,workdir=$1/work" overlay "$1/root"
	mount -t proc proc "$1/root/proc"
	env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive chroot "$1/root" sh -ec "
		rm -rf /var/lib/apt/lists/*
		apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-unsafe-io /debs/*.deb"
' "$system" "$work"
rm -rf "$work"/upper/{debs,usr/sbin/policy-rc.d,etc/machine-id,etc/systemd/system/*.wants}
mv -T "$work/upper" "$layer"
rm -rf "$work"
