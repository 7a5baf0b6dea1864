# A Docker engine and images of etcd, in bash, for lab.sh and for the systemd hosts of e2e/hosts. The caller has its own
# /etc and /usr/local/bin. It sets engine, etcd and etcdctl as lab.sh describes them, and dir to a working directory.
containerd=(containerd --config /etc/containerd.toml)
dockerd=(dockerd --containerd /run/containerd/containerd.sock --iptables=false --ip-masq=false --oom-score-adjust 0)

install_engine() {
	ln -s "$engine"/usr/bin/{docker,containerd,containerd-shim-runc-v2,docker-init} \
		"$engine"/usr/sbin/{dockerd,docker-proxy} /usr/local/bin
	cat >/usr/local/bin/runc <<-END
		#!/bin/sh
		# Takes the cgroup out of a container's settings.
		for word; do
			if [ "\$flag" = --bundle ]; then
				jq 'del(.linux.cgroupsPath, .linux.resources)' "\$word/config.json" >"\$word/edited"
				mv "\$word/edited" "\$word/config.json"
			fi
			flag=\$word
		done
		exec "$engine/usr/sbin/runc" --rootless=true "\$@"
	END
	cat >/usr/local/bin/iptables <<-END
		#!/bin/sh
		# Docker needs it inside each container, for the names of its networks.
		export LD_LIBRARY_PATH="$(echo "$engine"/usr/lib/*-linux-gnu)"
		XTABLES_LIBDIR=\$LD_LIBRARY_PATH/xtables exec "$engine/usr/sbin/xtables-nft-multi" iptables "\$@"
	END
	chmod +x /usr/local/bin/{runc,iptables}
	cat >/etc/containerd.toml <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.grpc.v1.cri"]
	END
}

import_etcd_images() {
	local root=$dir/image path='ENV PATH=/usr/local/bin:/bin' program version
	version=$("$etcd" --version | sed -n 's/^etcd Version: //p')
	mkdir -p "$root"/{bin,usr/local/bin,bitnami/etcd,opt}
	cp "$etcd" "$etcdctl" "$root/usr/local/bin"
	cp "$engine/bin/busybox" "$root/bin"
	for program in sh sleep cat ls rm; do
		ln -s busybox "$root/bin/$program"
	done
	chown 1001 "$root/bitnami/etcd"
	cp "${BASH_SOURCE%/*}/testdata/bitnami-run.sh" "$root/opt/run.sh"
	chmod -R a+rX "$root"
	chmod +x "$root/opt/run.sh"
	tar -C "$root" -c . | docker import -c "$path" -c 'CMD ["etcd"]' - "quay.io/coreos/etcd:v$version"
	docker commit -c 'USER 1001' -c 'ENV BITNAMI_APP_NAME=etcd' -c 'CMD ["/opt/run.sh"]' \
		"$(docker create --name model "quay.io/coreos/etcd:v$version")" "bitnami/etcd:$version"
	docker rm model
	rm -r "$root"
}
