package hosts

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// Without a configuration, the user has named no http address. So the password reaches the other members only through
// SSH, and the repair needs no way to their client ports.
func TestRepairSendsPasswordOverSSH(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	s := newScene(t, incident{unconfigured: true})
	first, others := s.all[0], s.all[1:]
	ctl := "/usr/local/bin/etcdctl --endpoints " + first.clientURL()
	s.shell(ctl+" put greeting hello && "+ctl+" user add root:secret && "+ctl+" user grant-role root root && "+
		ctl+" auth enable", first)
	for _, h := range others {
		h.hide(t, "2379", first.addr)
	}
	s.shell(wipeEtcd, others...)

	const login = "export ETCDCTL_USER=root:secret; "
	s.shell(login+"requorum repair --yes && "+ctl+" get greeting | grep hello", first)
	s.shell(login+"requorum -c /var/lib/requorum/repair/etcd.yaml check | grep '3 of 3'", first)
}
