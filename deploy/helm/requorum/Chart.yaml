apiVersion: v2
name: requorum
description: Proven backups and safe restores of etcd, in a StatefulSet or a kubeadm control plane
version: 0.4.0
appVersion: latest # the default of image.tag; helm package --app-version sets it
kubeVersion: ">=1.27.0-0"
home: https://github.com/requorum/requorum
