#!/bin/sh
# Runs a command with host names for the S3 servers of lab-stores, in a mount namespace of its own and without DNS.
# Only MinIO's buckets have names, as with wildcard DNS. MinIO does not know its domain, and so ignores them.
set -eu
if [ "${1:-}" != --inside ]; then
	[ "$(id -u)" = 0 ] || as_root=--map-root-user
	exec unshare ${as_root:-} --mount "$0" --inside "$@"
fi
shift

dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
{
	cat /etc/hosts
	echo 127.0.0.1 minio.test weed.test rclone.test ceph.test
	seq -f '127.0.0.1 bucket-%g.minio.test' 200
} >"$dir/hosts"
{ grep -v '^hosts:' /etc/nsswitch.conf; echo 'hosts: files'; } >"$dir/nsswitch.conf"
mount --bind "$dir/hosts" /etc/hosts
mount --bind "$dir/nsswitch.conf" /etc/nsswitch.conf

unset HTTP_PROXY http_proxy
"$@"
