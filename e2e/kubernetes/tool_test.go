package kubernetes

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/requorum/requorum/internal/kubeapi"
)

// toolVariable makes this test program a tool on a node. Its value is a case of runTool, or the URL of an etcd.
const toolVariable = "REQUORUM_LAB_TOOL"

// runTool ends with the lab.
func runTool(what string) {
	switch what {
	case "services":
		go forwardToAPIServer()
		serveNames()
	case "company":
		go serveRegistry()
		serveIssuer()
	case "balancer":
		balance()
	default:
		keepRegistered(what)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// forwardToAPIServer does for the Service "kubernetes" what kube-proxy would.
func forwardToAPIServer() {
	listener := must(new(net.ListenConfig).Listen(context.Background(), "tcp", "10.96.0.1:443"))
	for {
		pod := must(listener.Accept())
		server := must(new(net.Dialer).DialContext(context.Background(), "tcp", "10.77.0.11:6443"))
		go func() { _, _ = io.Copy(server, pod); _ = server.Close() }()
		go func() { _, _ = io.Copy(pod, server); _ = pod.Close() }()
	}
}

// balance is a load balancer for the API servers of cp1 to cp7.
func balance() {
	listener := must(new(net.ListenConfig).Listen(context.Background(), "tcp", outside+":6443"))
	for {
		go forwardToOldest(must(listener.Accept()))
	}
}

// forwardToOldest connects a client with the first API server that listens, for as long as that one does.
func forwardToOldest(client net.Conn) {
	defer client.Close()
	dialer := net.Dialer{Timeout: 300 * time.Millisecond}
	for n := 11; n <= 17; n++ {
		address := fmt.Sprintf("10.77.0.%d:6443", n)
		server, err := dialer.DialContext(context.Background(), "tcp", address)
		if err != nil {
			continue
		}
		defer server.Close()
		ended := make(chan struct{}, 2)
		go func() { _, _ = io.Copy(server, client); ended <- struct{}{} }()
		go func() { _, _ = io.Copy(client, server); ended <- struct{}{} }()

		for dialer.Timeout = 3 * time.Second; ; {
			select {
			case <-ended:
				return
			case <-time.After(5 * time.Second):
			}
			probe, err := dialer.DialContext(context.Background(), "tcp", address)
			if err != nil {
				return
			}
			_ = probe.Close()
		}
	}
}

// serveNames answers for POD.SERVICE.NAMESPACE.svc.DOMAIN as the DNS of a cluster does.
func serveNames() {
	kubelet := string(must(os.ReadFile("/var/lib/kubelet/config.yaml")))
	domain := regexp.MustCompile(`clusterDomain: (.*)`).FindStringSubmatch(kubelet)[1]
	api := must(kubeapi.Login{}.Connect())
	conn := must(new(net.ListenConfig).ListenPacket(context.Background(), "udp", "10.96.0.10:53"))
	for buffer := make([]byte, 1500); ; {
		var m dnsmessage.Message
		n, from, err := conn.ReadFrom(buffer)
		if err != nil || m.Unpack(buffer[:n]) != nil || len(m.Questions) != 1 {
			continue
		}
		q := m.Questions[0]
		m.Response, m.Authoritative, m.RCode, m.Additionals = true, true, dnsmessage.RCodeNameError, nil
		if labels := strings.SplitN(q.Name.String(), ".", 4); len(labels) == 4 && labels[3] == "svc."+domain+"." {
			pod, _ := api.Get(context.Background(), kubeapi.Path("v1", "pods", labels[2], labels[0]))
			if ip, err := netip.ParseAddr(pod.Text("status", "podIP")); err == nil && pod.Part("metadata", "labels") != nil {
				if m.RCode = dnsmessage.RCodeSuccess; q.Type == dnsmessage.TypeA {
					m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
						Body: &dnsmessage.AResource{A: ip.As4()}}}
				}
			}
		}
		_, _ = conn.WriteTo(must(m.Pack()), from)
	}
}

// keepRegistered is a client with a leased key.
func keepRegistered(endpoint string) {
	for lease := clientv3.NoLease; ; time.Sleep(time.Second) {
		client := must(clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()}))
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		if _, err := client.KeepAliveOnce(ctx, lease); err != nil {
			if granted, err := client.Grant(ctx, 60); err == nil {
				if _, err := client.Put(ctx, "/clients/one", fmt.Sprint(os.Getpid()), clientv3.WithLease(granted.ID)); err == nil {
					lease = granted.ID
				}
			}
		}
		cancel()
		_ = client.Close()
	}
}
