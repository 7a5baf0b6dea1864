#!/bin/bash
# Machines for kubeadm, each with a kubelet, containerd and sshd, in private namespaces. No cgroup and no global sysctl
# is written, and nothing outside of the lab can be reached.
#
#   lab.sh possible                     fails with the reason if this machine cannot run a lab
#   lab.sh up DIR KUBE NODE PROGRAM...  runs the lab until it is killed; it is ready when DIR/up exists
#   DIR/lab.sh boot NAME                boots cp1 to cp7 (10.77.0.11 to 17) or worker1 to worker3 (10.77.0.21 to 23)
#   DIR/lab.sh in NAME COMMAND...
#   DIR/lab.sh off NAME                 cuts the power; the disk is DIR/NAME
#   DIR/lab.sh down
#
# KUBE and NODE are directories that the Makefile installs. PROGRAMs are static programs for all machines and
# containers, at least etcd. Inside the lab, DIR is /mnt.
set -eu -o pipefail
self=$(readlink -f "$0")
dir=$(dirname "$self")
isolated=(unshare --net --mount --pid --uts --ipc --kill-child --mount-proc)
environment=(env -i -C /root HOME=/root KUBECONFIG=/etc/kubernetes/admin.conf AWS_EC2_METADATA_DISABLED=true
	PATH=/usr/local/bin:/mnt/bin:/mnt/kube/bin:/mnt/node/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin)
. "$dir/node.sh"

fail() { echo "$*" >&2; exit 1; }

# await repeats a command until it succeeds.
await() {
	local end=$((SECONDS + 180))
	until "$@" >/dev/null 2>&1; do
		((SECONDS < end)) || fail "waited three minutes for: $*"
		sleep 0.2
	done
}

# number prints the last byte of a machine's address.
number() { local n=${1/cp/1}; echo "${n/worker/2}"; }

# first prints the first process of the lab or the machine with this directory.
first() { local p; p=$(<"$1/pid"); xargs <"/proc/$p/task/$p/children"; }

enter() { exec nsenter -t "$(first "$1")" --net --mount --pid --uts --ipc "${@:2}"; }

# end kills a first process, which ends after all others in its namespace.
end() {
	local p; p=$(first "$1")
	kill -KILL "$p"
	await test ! -e "/proc/$p"
	rm "$1/pid" "$1/up"
}

possible() {
	[ "$(id -u)" = 0 ] || fail "the lab needs root"
	[ "$(uname -sm)" = "Linux x86_64" ] || fail "the lab needs Linux on x86_64"
	for p in apt-get ip sshd unshare; do command -v $p >/dev/null || fail "the lab needs $p"; done
	trial=$(mktemp -d); trap 'rm -rf "$trial"' EXIT
	mkdir "$trial"/{upper,work}
	"${isolated[@]}" sh -ec "ip link add br0 type bridge; ip link add cp1 type veth; : </dev/kmsg
		mount -t overlay overlay -o lowerdir=/etc,upperdir=$trial/upper,workdir=$trial/work /etc" ||
		fail "the lab needs namespaces, bridges, /dev/kmsg and overlay mounts in the temporary directory"
}

up() {
	mkdir -p "$1"/{bin,kube,node,shared}
	cp "$self" "$dir/node.sh" "$1"; cp "${@:4}" "$1/bin"
	echo $$ >"$1/pid"
	exec "${isolated[@]}" "$3/usr/bin/tini-static" -- "$1/lab.sh" run_lab "$2" "$3"
}

run_lab() {
	mount --bind -o ro "$1" "$dir/kube"; mount --bind -o ro "$2" "$dir/node"; mount --rbind "$dir" /mnt
	cd /mnt
	for m in $(awk '$3 ~ /^cgroup/ { print $2 }' /proc/mounts); do mount -o remount,bind,ro "$m"; done
	ip link set lo up; ip link add br0 type bridge; ip addr add 10.77.0.1/24 dev br0; ip link set br0 up
	for key in id hostkey; do ssh-keygen -q -t ed25519 -N '' -f $key; done
	prepare_containers
	touch up
	exec sleep infinity
}

lab_boot() {
	mkdir -p "/mnt/$1"
	ip link del "$1" 2>/dev/null || true
	setsid "${environment[@]}" "${isolated[@]}" tini-static -- /mnt/lab.sh run_machine "$1" \
		</dev/null >"/mnt/$1/boot.log" 2>&1 &
	echo $! >"/mnt/$1/pid"
	await grep -q . "/proc/$!/task/$!/children"
	# A fixed hardware address keeps the ARP caches of the other machines valid.
	ip link add "$1" type veth peer name eth0 address "02:00:00:00:00:$(number "$1")" netns $!
	ip link set "$1" master br0 up
	await test -e "/mnt/$1/up" -o ! -e /proc/$!
	[ -e "/mnt/$1/up" ] || fail "$1 did not boot: $(<"/mnt/$1/boot.log")"
}

lab_in() { enter "/mnt/$1" "${environment[@]}" "${@:2}"; }

lab_off() { end "/mnt/$1"; }

run_machine() {
	cd "/mnt/$1"
	hostname "$1"
	mount_disk
	connect "$(number "$1")"
	start_sshd
	start_containerd "$(number "$1")"
	[ -e /root/kubeadm.yaml ] || write_kubeadm_config
	write_systemctl
	touch up
	run_kubelet
}

mount_disk() {
	mkdir -p var/{lib,log,tmp} root tmp {etc,usr}{,.work}
	chmod 1777 tmp var/tmp; ln -sfn /run var/run
	for d in etc usr; do mount -t overlay overlay -o "lowerdir=/$d,upperdir=$PWD/$d,workdir=$PWD/$d.work" /$d; done
	for d in var root tmp; do mount --bind $d /$d; done
	mount -t tmpfs -o mode=755 tmpfs /run
	cover_sysctls
	mount --make-rshared /
	ln -sf /mnt/bin/requorum /mnt/kube/bin/kube{adm,ctl,let} /usr/local/bin # for commands through SSH
	[ -e machine-id ] || tr -d - </proc/sys/kernel/random/uuid >machine-id
	cp --remove-destination machine-id /etc
}

connect() {
	await ip link show eth0
	ip link set lo up; ip addr add "10.77.0.$1/24" dev eth0; ip link set eth0 up; ip route add default via 10.77.0.1
	echo 1 >/proc/sys/net/ipv4/ip_forward # of this network namespace
	rm -f /etc/hosts /etc/resolv.conf; : >/etc/resolv.conf
	echo 127.0.0.1 localhost >/etc/hosts
	for other in cp{1..7} worker{1..3}; do
		n=$(number $other)
		echo "10.77.0.$n $other" >>/etc/hosts
		[ "$n" = "$1" ] || ip route add "10.244.$n.0/24" via "10.77.0.$n"
	done
}

start_sshd() {
	mkdir -p /root/.ssh /run/sshd; chmod 700 /root /root/.ssh
	cp /mnt/id /root/.ssh/id_ed25519; cp /mnt/id.pub /root/.ssh/authorized_keys
	echo "cp?,worker?,10.77.0.* $(</mnt/hostkey.pub)" >/root/.ssh/known_hosts
	/usr/sbin/sshd -f /dev/null -h /mnt/hostkey -o UsePAM=yes -o PasswordAuthentication=no -E /var/log/sshd.log
}

start_containerd() {
	configure_containerd "$1"
	containerd >>/var/log/containerd.log 2>&1 &
	await test -S /run/containerd/containerd.sock
	ctr -n k8s.io images import /mnt/images.tar
}

# write_systemctl writes a systemctl that can only report and restart the kubelet of run_kubelet.
write_systemctl() {
	cat >/usr/local/bin/systemctl <<-'END'
		#!/bin/sh
		case "$*" in
		*"is-active kubelet") kill -0 "$(cat /run/kubelet.pid)" ;;
		*"restart kubelet") old=$(cat /run/kubelet.pid); kill "$old"
		  timeout 60 sh -c "while grep -qx $old /run/kubelet.pid; do sleep 0.1; done" ;;
		*) echo "this machine has no systemd" >&2; exit 1 ;;
		esac
	END
	chmod +x /usr/local/bin/systemctl
}

# run_kubelet does what kubeadm's systemd unit does. While /run/no-kubelet exists, it starts no kubelet.
run_kubelet() {
	while sleep 1; do
		[ -e /var/lib/kubelet/config.yaml ] && [ ! -e /run/no-kubelet ] || continue
		[ ! -e /var/lib/kubelet/kubeadm-flags.env ] || . /var/lib/kubelet/kubeadm-flags.env
		kubelet --config /var/lib/kubelet/config.yaml --kubeconfig /etc/kubernetes/kubelet.conf \
			--bootstrap-kubeconfig /etc/kubernetes/bootstrap-kubelet.conf ${KUBELET_KUBEADM_ARGS-} \
			>>/var/log/kubelet.log 2>&1 &
		echo $! >/run/kubelet.pid
		wait $! || true
	done
}

case ${1-} in
boot | in | off) enter "$dir" /mnt/lab.sh "lab_$1" "${@:2}" ;;
down) end "$dir" ;;
possible | up) "$@" ;;
run_lab | run_machine | lab_*) # these mount over directories, so they run only inside the namespaces
	[ "$(</proc/1/comm)" = tini-static ] || fail "$1 is for the inside of a lab"
	"$@" ;;
*) fail "usage: see the beginning of $0" ;;
esac
