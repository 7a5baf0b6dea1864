package setup

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/setting"
)

// findControlPlane returns the machines of the API servers, if the cluster has their agent. The voters were inspected.
func (o updateOptions) findControlPlane(ctx context.Context, client *etcd.Client,
	voters []foundMember) (controlPlane, error) {
	if !slices.ContainsFunc(o.Cluster.Agents, func(a config.Agent) bool { return a.Kubernetes != nil }) {
		return nil, nil
	}
	registered, err := askRegistered(ctx, client, o.Cluster.KubernetesPrefixes()[0])
	if err != nil {
		return nil, err
	}
	search := controlPlaneSearch{members: voters, registered: registered, hosts: o.Hosts,
		logins: func(address string) []string { return []string{o.loginAt(address)} }}
	return search.run(ctx), nil
}

// loginAt returns the configured host with an address, or else one like those of the other machines.
func (o updateOptions) loginAt(address string) string {
	machines := slices.Concat(o.Cluster.ControlPlaneMachines(), o.members())
	for _, m := range machines {
		if u, err := url.Parse(string(m.Host)); err == nil && u.Hostname() == address {
			return string(m.Host)
		}
	}
	if like := hostLike(machines, urlsAt(address)); like != "" {
		return like
	}
	return loginAt(o.User, address)
}

// updateControlPlane adds the machines of API servers to a cluster, and their files if it had no such machine. It
// removes no machine, because one without a registered API server may only be down.
func (u *Update) updateControlPlane(cl *config.Cluster, found controlPlane, login func(address string) string) {
	if !found.isExternal() {
		return
	}
	was := setting.Texts(cl.ControlPlane)
	now, unseen := slices.Clone(was), slices.Clone(was)
	for i, host := range found.hosts(login) {
		isSame := func(listed string) bool {
			return config.Host(listed).IsSameMachine(config.Host(host)) || config.Host(listed).Local() && found[i].host == ""
		}
		if unseen = slices.DeleteFunc(unseen, isSame); !slices.ContainsFunc(was, isSame) {
			now = append(now, host)
		}
		if found[i].problem != nil && found[i].member == nil {
			u.Unknown = append(u.Unknown, "cannot see how the API server at "+host+" runs: "+oneLine(found[i].problem))
		}
	}
	if len(unseen) > 0 {
		u.Notes = append(u.Notes, "no API server was found on "+strings.Join(unseen, ", ")+
			": remove a machine that is gone from control_plane")
	}
	u.addList("control plane", was, now)
	u.edit.SetList("control_plane", was, now)
	if len(was) > 0 || len(cl.Recipients) == 0 || cl.FilesFrom != "" {
		return
	}
	listed := setting.Texts(cl.Files)
	files := slices.Concat(listed, without(found.files(), listed))
	u.addList("file", listed, files)
	u.edit.SetList("files", listed, files)
	if len(files) > len(listed) {
		u.Notes = append(u.Notes, "to let requorum's service read the new files, run `requorum init "+cl.Name+"`")
	}
}

// AddControlPlane returns a configuration in which a cluster has the API servers of the draft, and their files.
func (d Draft) AddControlPlane(file []byte, cl *config.Cluster) ([]byte, error) {
	u := &Update{edit: config.NewEdit(file, cl.Name)}
	u.updateControlPlane(cl, d.found.controlPlane, d.found.loginAt)
	return u.Text()
}
