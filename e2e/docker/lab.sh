#!/bin/bash
# Runs a command as root beside a private Docker engine. All ends with the command. No cgroup and no global sysctl is
# written, and nothing outside of the lab can be reached.
#
#   lab.sh ENGINE COMPOSE ETCD ETCDCTL REQUORUM COMMAND...
#
# ENGINE is the directory with the unpacked packages that the Makefile installs; the next four are static programs.
# In the lab, /var/lib, /srv and /usr/local/bin are its own, and so are changes to /etc. It has:
#
#   quay.io/coreos/etcd:vVERSION   an image with etcd, etcdctl and busybox
#   bitnami/etcd:VERSION           the same with user 1001, and a script that chooses the data dir
#   requorum:latest                like the image of a release
#   desk COMMAND...                runs on another machine, which reaches this one as root@10.78.0.1 by SSH
set -eu -o pipefail
if [ -z "${REQUORUM_DOCKER_LAB:-}" ]; then
	REQUORUM_DOCKER_LAB=$(mktemp -d)
	export REQUORUM_DOCKER_LAB
	trap 'rm -rf "$REQUORUM_DOCKER_LAB"' EXIT
	unshare --net --mount --pid --uts --ipc --kill-child --mount-proc "$0" "$@"
	exit
fi
dir=$REQUORUM_DOCKER_LAB engine=$1 compose=$2 etcd=$3 etcdctl=$4 requorum=$5
shift 5
. "$(dirname "$0")/engine.sh"

# await repeats a command until it succeeds.
await() {
	local end=$((SECONDS + 120))
	until "$@" >/dev/null 2>&1; do
		((SECONDS < end)) || { tail "$dir"/*.log; echo "waited two minutes for: $*"; exit 1; } >&2
		sleep 0.2
	done
}

isolate() {
	local point limit
	hostname engine
	ip link set lo up
	mkdir -p "$dir"/{etc,work,lib,srv,bin,home,client/cli-plugins}
	cp "$requorum" "$dir/bin/requorum"
	mount -t tmpfs tmpfs /run
	mount -t overlay overlay -o "lowerdir=/etc,upperdir=$dir/etc,workdir=$dir/work" /etc
	mount --bind "$dir/lib" /var/lib
	mount --bind "$dir/srv" /srv
	mount --bind "$dir/bin" /usr/local/bin
	rm -rf /etc/resolv.conf /etc/requorum /etc/docker
	echo "nameserver 127.0.0.1" >/etc/resolv.conf
	sed -i "/^root:/s,:/root:,:$dir/home:," /etc/passwd
	for point in $(awk '$3 ~ /^cgroup/ {print $2}' /proc/mounts); do
		mount -o remount,bind,ro "$point"
	done
	for limit in root_maxkeys=1000000 root_maxbytes=25000000; do # else dockerd raises them
		echo "${limit#*=}" >"$dir/${limit%=*}"
		mount --bind "$dir/${limit%=*}" "/proc/sys/kernel/keys/${limit%=*}"
	done
}

start_engine() {
	install_engine
	ln -s "$etcdctl" "$dir/bin"
	ln -s "$compose" "$dir/client/cli-plugins/docker-compose"
	"${containerd[@]}" >"$dir/containerd.log" 2>&1 &
	await test -S /run/containerd/containerd.sock
	"${dockerd[@]}" >"$dir/dockerd.log" 2>&1 &
	await docker version
}

import_images() {
	import_etcd_images
	tar -C "$dir/bin" -c requorum | docker import -c 'USER 65532:65532' -c 'ENTRYPOINT ["/requorum"]' \
		-c 'CMD ["-c", "/etc/requorum/requorum.yaml", "serve", "--log-format", "json"]' - requorum:latest
}

add_desk() {
	ip netns add desk
	ip link add desk type veth peer name eth0 netns desk
	ip address add 10.78.0.1/24 dev desk
	ip link set desk up
	ip -n desk address add 10.78.0.2/24 dev eth0
	ip -n desk link set eth0 up
	ip -n desk link set lo up
	mkdir -p /run/sshd "$dir/home/.ssh"
	ssh-keygen -q -t ed25519 -N '' -f "$dir/host_key"
	ssh-keygen -q -t ed25519 -N '' -f "$dir/home/.ssh/id_ed25519"
	cp "$dir/home/.ssh/id_ed25519.pub" "$dir/home/.ssh/authorized_keys"
	echo "10.78.0.1 $(<"$dir/host_key.pub")" >"$dir/home/.ssh/known_hosts"
	/usr/sbin/sshd -f /dev/null -h "$dir/host_key" -E "$dir/sshd.log" -o ListenAddress=10.78.0.1 -o StrictModes=no \
		-o "SetEnv=PATH=$PATH"
	cat >"$dir/bin/desk" <<-END
		#!/bin/sh
		exec ip netns exec desk unshare --uts --pid --kill-child --mount-proc sh -c \\
			'hostname desk; mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /var/lib; HOME="$dir/home" "\$@"' - "\$@"
	END
	chmod +x "$dir/bin/desk"
}

unset DOCKER_HOST DOCKER_CONTEXT SSH_AUTH_SOCK {HTTP,HTTPS,ALL}_PROXY {http,https,all}_proxy
export PATH=/usr/local/bin:$PATH:/usr/sbin DOCKER_CONFIG=$dir/client
isolate
start_engine
import_images >/dev/null
add_desk
"$@"
