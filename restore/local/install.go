package local

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/hosts/servicekind"
	"github.com/requorum/requorum/internal/hosts/systemctl"
	"github.com/requorum/requorum/internal/k8s/kubeadm"
	"github.com/requorum/requorum/internal/sys/clock"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/sys/environ"
	"github.com/requorum/requorum/internal/sys/shell"
	"github.com/requorum/requorum/restore"
)

// This file sets a new machine up, before and after the restore of its member.

const (
	kubeadmTimeout = 15 * time.Minute // it pulls images
	// certificateTimeout is how long a kubelet may take to get its own certificate from a control plane that works.
	certificateTimeout = 3 * time.Minute
)

// install does [restore.ActInstall]. It needs the file that restore-files writes on a machine without a control plane.
func install(ctx context.Context, m restore.Member) error {
	hasManifest := exists(m.Service.StaticPod)
	if !exists(kubeadm.ConfigPath) || hasManifest && exists(kubeadm.KubeletSettings) {
		return nil
	}

	if hasManifest { // of a kubeadm that was interrupted
		return runKubeadm(ctx, m, kubeadm.RepeatInitCommand)
	}
	return runKubeadm(ctx, m, kubeadm.InitCommand)
}

// enable does [restore.ActEnable].
func enable(ctx context.Context, m restore.Member) error {
	switch m.ServiceKind() {
	case servicekind.Systemd:
		return enableUnit(ctx, m)
	case servicekind.StaticPod:
		return finalizeKubelet(ctx, m)
	}
	return nil
}

// enableUnit leaves a generated unit alone, such as a quadlet's, which systemctl cannot enable.
func enableUnit(ctx context.Context, m restore.Member) error {
	client, unit := systemctl.Client{Member: m.Name}, systemctl.UnitName(m.Service.Systemd)
	shown, err := client.Show(ctx, unit, "UnitFileState")
	if err != nil || shown.Get("UnitFileState") == "generated" {
		return err
	}

	_, err = client.Run(ctx, "enable", "--", unit)
	return err
}

// finalizeKubelet makes the kubelet use the certificate that it renews, in the place of the one in its kubeconfig.
func finalizeKubelet(ctx context.Context, m restore.Member) error {
	kubeconfig, _ := disk.ReadFile(kubeadm.KubeletKubeconfig) // kubeadm reports a file that it cannot read
	if !exists(kubeadm.ConfigPath) || bytes.Contains(kubeconfig, []byte(kubeadm.KubeletCertificate)) {
		return nil
	}

	// Without that certificate, kubeadm would do nothing, and succeed.
	for deadline := time.Now().Add(certificateTimeout); !exists(kubeadm.KubeletCertificate); {
		if time.Now().After(deadline) {
			return &restore.HostError{Code: restore.HostCommand, Member: m.Name, Advice: "see journalctl -u kubelet",
				What: fmt.Sprintf("the kubelet has not got %s within %s", kubeadm.KubeletCertificate, certificateTimeout)}
		}
		if err := clock.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return runKubeadm(ctx, m, kubeadm.FinalizeCommand)
}

func runKubeadm(ctx context.Context, m restore.Member, command string) error {
	if _, err := exec.LookPath("kubeadm"); err != nil {
		return &restore.HostError{Code: restore.HostCommand, Member: m.Name, What: "kubeadm is not installed",
			Advice: "install the container runtime, and kubelet and kubeadm of the old version"}
	}

	output, err := disk.Temp(os.TempDir())
	if err != nil {
		return fmt.Errorf("%s: %w", m.Name, err)
	}
	defer output.Close()

	ctx, cancel := context.WithTimeoutCause(ctx, kubeadmTimeout, fmt.Errorf("it did not end within %s", kubeadmTimeout))
	defer cancel()
	if err := shell.Run(ctx, command, environ.ForMembers(), output); err != nil {
		return &restore.HostError{Code: restore.HostCommand, Member: m.Name, Advice: "see whether it works by hand",
			What: fmt.Sprintf("%s: %v: %s", command, err, strings.Join(shell.Tail(output), "; "))}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
