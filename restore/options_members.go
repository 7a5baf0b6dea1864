package restore

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/hostapi"
)

// memberFindings collects what [hostapi.CheckMembers] reports about members that come from no configuration file.
type memberFindings struct {
	written map[string]bool
	errs    []error
}

// checkMembers returns what is wrong with the members of the options. What their types prove for those of a
// configuration file is checked first.
func (o Options) checkMembers() error {
	placed, schemes := o.Members, []string{"http", "https"}
	if o.Sandbox {
		schemes = []string{"unix", "unixs"}
	}
	f := &memberFindings{written: map[string]bool{}}
	members := make([]hostapi.Member, len(placed))
	for i, m := range placed {
		key := setting.Item("members")(i)
		for name, value := range map[string]string{
			"": "service", ".systemd": m.Service.Systemd, ".static_pod": m.Service.StaticPod, ".start": m.Service.Start,
			".stop": m.Service.Stop, ".status": m.Service.Status, ".inhibit": m.Service.Inhibit,
			".allow": m.Service.Allow, ".docker": m.Service.Docker,
		} {
			f.written[key+".service"+name] = value != ""
		}
		if m.Name == "" {
			f.Add(key+".name", "it is empty", "write what etcd has as --name")
		}
		if m.On == nil {
			f.Add(key, "it has no host", "")
		}
		f.checkURL(key+".peer_url", m.PeerURL, schemes)
		f.checkURL(key+".client_url", m.ClientURL, schemes)
		f.checkPath(key+".data_dir", m.DataDir)
		for name, path := range map[string]string{".wal_dir": m.WALDir, ".service.static_pod": m.Service.StaticPod} {
			if path != "" {
				f.checkPath(key+name, path)
			}
		}
		members[i] = m.Member
		members[i].DataDir = filepath.Clean(m.DataDir)
	}
	hostapi.CheckMembers(setting.NewSection(f, ""), "members", members)
	return errors.Join(f.errs...)
}

func (f *memberFindings) checkURL(key, value string, schemes []string) {
	u, err := url.Parse(value)
	if err != nil || u.Host == "" || !slices.Contains(schemes, u.Scheme) || u.Port() == "" {
		f.Add(key, setting.Quote(value)+" is no URL with a port", "write it like https://10.0.0.1:2380")
	}
}

func (f *memberFindings) checkPath(key, value string) {
	if !filepath.IsAbs(value) || filepath.Clean(value) == "/" {
		f.Add(key, setting.Quote(value)+" is not the absolute path of a directory or file", "")
	}
}

// Written implements [setting.Findings].
func (f *memberFindings) Written(key string) bool { return f.written[key] }

// Wrong implements [setting.Findings].
func (f *memberFindings) Wrong(string) bool { return false }

// Add implements [setting.Findings].
func (f *memberFindings) Add(key, what, advice string) {
	err := fmt.Errorf("%s: %s", key, what)
	if advice != "" {
		err = fmt.Errorf("%w (%s)", err, advice)
	}
	f.errs = append(f.errs, err)
}

// Warn implements [setting.Findings].
func (f *memberFindings) Warn(key, what, advice string) { f.Add(key, what, advice) }
