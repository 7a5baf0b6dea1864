package local

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// This file sets a new machine up, before and after the restore of its member.

const (
	kubeadmTimeout = 15 * time.Minute // it pulls images
	// certificateTimeout is how long a kubelet may take to get its own certificate from a control plane that works.
	certificateTimeout = 3 * time.Minute
)

// install does [hostapi.ActInstall]. It needs the file that restore-files writes on a machine without a control plane.
func install(ctx context.Context, m hostapi.Member) error {
	hasManifest := exists(m.Service.StaticPod)
	if !exists(kube.KubeadmConfigPath) || hasManifest && exists(kube.KubeletSettings) {
		return nil
	}

	if hasManifest { // of a kubeadm that was interrupted
		return runKubeadm(ctx, m, kube.RepeatInitCommand)
	}
	return runKubeadm(ctx, m, kube.InitCommand)
}

// enable does [hostapi.ActEnable].
func enable(ctx context.Context, m hostapi.Member) error {
	switch m.ServiceKind() {
	case hostapi.ServiceSystemd:
		return enableUnit(ctx, m)
	case hostapi.ServiceStaticPod:
		return finalizeKubelet(ctx, m)
	}
	return nil
}

// enableUnit leaves a generated unit alone, such as a quadlet's, which systemctl cannot enable.
func enableUnit(ctx context.Context, m hostapi.Member) error {
	client, unit := machine.Systemctl{Member: m.Name}, machine.UnitName(m.Service.Systemd)
	shown, err := client.Show(ctx, unit, "UnitFileState")
	if err != nil || shown.Get("UnitFileState") == "generated" {
		return err
	}

	_, err = client.Run(ctx, "enable", "--", unit)
	return err
}

// finalizeKubelet makes the kubelet use the certificate that it renews, in the place of the one in its kubeconfig.
func finalizeKubelet(ctx context.Context, m hostapi.Member) error {
	kubeconfig, _ := disk.ReadFile(kube.KubeletKubeconfig) // kubeadm reports a file that it cannot read
	if !exists(kube.KubeadmConfigPath) || bytes.Contains(kubeconfig, []byte(kube.KubeletCertificate)) {
		return nil
	}

	// Without that certificate, kubeadm would do nothing, and succeed.
	for deadline := time.Now().Add(certificateTimeout); !exists(kube.KubeletCertificate); {
		if time.Now().After(deadline) {
			return &hostapi.HostError{Code: hostapi.HostCommand, Member: m.Name, Advice: "see journalctl -u kubelet",
				What: fmt.Sprintf("the kubelet has not got %s within %s", kube.KubeletCertificate, certificateTimeout)}
		}
		if err := timeout.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return runKubeadm(ctx, m, kube.FinalizeCommand)
}

func runKubeadm(ctx context.Context, m hostapi.Member, command string) error {
	if _, err := exec.LookPath("kubeadm"); err != nil {
		return &hostapi.HostError{Code: hostapi.HostCommand, Member: m.Name, What: "kubeadm is not installed",
			Advice: "install the container runtime, and kubelet and kubeadm of the old version"}
	}

	output, err := disk.Temp(os.TempDir())
	if err != nil {
		return fmt.Errorf("%s: %w", m.Name, err)
	}
	defer output.Close()

	ctx, cancel := context.WithTimeoutCause(ctx, kubeadmTimeout, fmt.Errorf("it did not end within %s", kubeadmTimeout))
	defer cancel()
	if err := process.RunShell(ctx, command, process.EnvForMembers(), output); err != nil {
		return &hostapi.HostError{Code: hostapi.HostCommand, Member: m.Name, Advice: "see whether it works by hand",
			What: fmt.Sprintf("%s: %v: %s", command, err, strings.Join(process.OutputTail(output), "; "))}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
