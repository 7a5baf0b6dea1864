# The images and the configuration of a Kubernetes node, as bash functions for lab.sh and for the systemd hosts of
# e2e/hosts. A node has the Makefile's KUBE at /mnt/kube, its NODE at /mnt/node, and further programs in /mnt/bin.
pause=registry.k8s.io/pause:3.10.1

# prepare_containers writes /mnt/version, /mnt/images.tar and /mnt/bin/runc.
prepare_containers() (
	cd /mnt
	kube/bin/kubeadm version -o short | sed 's/[-+].*//' >version
	write_images
	write_runc
)

# write_images writes all images as one layer with busybox. The large programs are mounted: see write_runc.
write_images() (
	mkdir -p image/root/{bin,lib64}; cd image
	cp ../node/usr/bin/tini-static "$(find ../node -name busybox -path '*/bin/*')" root/bin
	for p in sh sleep cat; do ln -s busybox root/bin/$p; done
	ln -s usr/local/bin/requorum root/requorum
	cp /lib64/ld-linux-x86-64.so.2 root/lib64
	tar -C root -cf layer.tar .
	config='{"architecture":"amd64","os":"linux","rootfs":{"type":"layers","diff_ids":["sha256:%s"]},
		"config":{"Env":["PATH=/usr/local/bin:/usr/local/sbin:/bin"],"Entrypoint":[%s]}}'
	sum=$(sha256sum layer.tar | cut -c -64)
	printf "$config" "$sum" '"tini-static","--","sleep","99999999"' >pause.json
	printf "$config" "$sum" '"/requorum"' >requorum.json
	tags=$(printf '"registry.k8s.io/%s",' etcd:3.6.5-0 kube-{apiserver,controller-manager,scheduler}:"$(<../version)")
	cat >manifest.json <<-END
		[{"Config":"pause.json","Layers":["layer.tar"],"RepoTags":[$tags"$pause"]},
		{"Config":"requorum.json","Layers":["layer.tar"],"RepoTags":["docker.io/library/requorum:latest"]}]
	END
	tar -cf ../images.tar layer.tar ./*.json
)

# write_runc writes a runc that mounts the programs into each container. With --rootless, it accepts read-only cgroups.
write_runc() {
	cat >bin/runc <<-'END'
		#!/bin/sh
		bind() { printf '{"source":"%s","destination":"%s","type":"bind","options":["rbind","ro"]},' "$@"; }
		for arg; do
		  [ "$last" != --bundle ] ||
		    sed -i "s|\"mounts\":\[|&$(bind /mnt/bin /usr/local/bin /mnt/kube/bin /usr/local/sbin)|" "$arg/config.json"
		  last=$arg
		done
		exec /mnt/node/usr/sbin/runc --rootless=true "$@"
	END
	chmod +x bin/runc
}

# configure_containerd takes the last byte of the node's address.
configure_containerd() {
	mkdir -p /etc/cni/net.d /etc/containerd
	cat >/etc/cni/net.d/10.conflist <<-END
		{"cniVersion":"0.4.0","name":"pods","plugins":[{"type":"bridge","bridge":"cni0","isGateway":true,
		"ipam":{"type":"host-local","subnet":"10.244.$1.0/24","routes":[{"dst":"0.0.0.0/0"}]}}]}
	END
	cat >/etc/containerd/config.toml <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "$pause"
		disable_cgroup = true
		disable_apparmor = true
		restrict_oom_score_adj = true
		cni.bin_dir = "/mnt/node/usr/lib/cni"
	END
}

# write_kubeadm_config writes /root/kubeadm.yaml. Its last document is the ClusterConfiguration, so tests can append.
# Leaders get twice the usual time, so that they keep their Leases on a busy machine.
write_kubeadm_config() {
	local patient='{name: leader-elect-lease-duration, value: 30s}, {name: leader-elect-renew-deadline, value: 25s}'
	cat >/root/kubeadm.yaml <<-END
		apiVersion: kubeadm.k8s.io/v1beta4
		kind: InitConfiguration
		nodeRegistration: {imagePullPolicy: Never, taints: [], ignorePreflightErrors: [all]}
		skipPhases: [addon]
		timeouts: {kubernetesAPICall: 4m}
		---
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		cgroupDriver: cgroupfs
		cgroupsPerQOS: false
		enforceNodeAllocatable: [none]
		failSwapOn: false
		oomScoreAdj: 0
		resolvConf: ""
		imageGCHighThresholdPercent: 100
		evictionHard: {nodefs.available: "0%", imagefs.available: "0%"}
		featureGates: {KubeletInUserNamespace: true}
		---
		apiVersion: kubeadm.k8s.io/v1beta4
		kind: ClusterConfiguration
		kubernetesVersion: $(</mnt/version)
		controlPlaneEndpoint: 10.77.0.11:6443
		controllerManager: {extraArgs: [$patient]}
		scheduler: {extraArgs: [$patient]}
	END
}

# cover_sysctls mounts files over the sysctls that the kubelet would set for the real machine.
cover_sysctls() {
	for s in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1} \
		kernel/keys/{root_maxkeys=1000000,root_maxbytes=25000000}; do
		echo "${s#*=}" >"/run/${s##*/}"; mount --bind "/run/${s##*/}" "/proc/sys/${s%=*}"
	done
}
