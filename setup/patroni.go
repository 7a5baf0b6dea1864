package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/storage/catalog"
)

// A foundScope is a Patroni scope with the REST addresses that its nodes registered.
type foundScope struct {
	namespace, name string
	rest            []string
	ca              string // the file with the authority of its REST API, or ""
}

func (s foundScope) String() string {
	name := strings.TrimPrefix(path.Join(s.namespace, s.name), defaultNamespace+"/")
	return fmt.Sprintf("the Patroni scope %s with %s", message.SafeLine(name), catalog.Count(len(s.rest), "node"))
}

// entry returns the scope as an agent in a configuration.
func (s foundScope) entry() string {
	namespace := ""
	if s.namespace != "" && s.namespace != defaultNamespace {
		namespace = ", namespace: " + setting.Scalar(s.namespace)
	}
	tls := ""
	if s.ca != "" {
		tls = ", tls: " + inlineMap("ca", s.ca)
	}
	return fmt.Sprintf("patroni: {scope: %s%s, rest: %s%s}", setting.Scalar(s.name), namespace, inlineList(s.rest), tls)
}

// findCA looks for the authority of a REST API with https on this machine.
func (s *foundScope) findCA(ctx context.Context) {
	if slices.ContainsFunc(s.rest, func(u string) bool { return setting.URL(u).HTTPS() }) {
		s.ca = local.PatroniCA(ctx, s.key())
	}
}

// defaultNamespace is Patroni's default.
const defaultNamespace = "/service"

// readAgentKeys returns the keys by which scopes and locks are recognised. It passes over the keys of Kubernetes, whose
// prefix is "" or ends with a slash. A user that may not read all keys gets the default namespace of Patroni.
func readAgentKeys(ctx context.Context, client *etcd.Client, kubernetes string) (etcd.KeyList, error) {
	ranges := [][2]string{{"", "/"}, {"/", "0"}, {"0", ""}} // a namespace begins with a slash, which 0 follows
	if len(kubernetes) > 1 {
		ranges = [][2]string{{"", "/"}, {"/", kubernetes}, {strings.TrimSuffix(kubernetes, "/") + "0", "0"}, {"0", ""}}
	}
	var keys etcd.KeyList
	selected := dbfile.Select(patroni.Selected())
	for _, r := range ranges {
		_, all, err := client.Scan(ctx, r[0], r[1])
		if errors.Is(err, etcd.ErrAuth) {
			if !strings.HasPrefix(r[0], "/") { // no scope is there
				continue
			}
			return client.Get(ctx, defaultNamespace+"/")
		}
		if err != nil {
			return nil, err
		}
		for kv, err := range all {
			if err != nil {
				return nil, err
			}
			if _, isLock := agents.LockName(kv); isLock || selected.Matches(string(kv.Key)) {
				keys = append(keys, kv)
			}
		}
	}
	return keys, nil
}

// findScopes returns the scopes and Citus groups in which nodes have registered.
func findScopes(ctx context.Context, keys agents.Reader) (scopes []foundScope, err error) {
	observed, err := patroni.NewUnconfigured().Observe(ctx, keys)
	if err != nil {
		return nil, err
	}
	var all []patroni.Facts
	if err := json.Unmarshal(observed, &all); err != nil {
		return nil, err
	}
	for _, facts := range all {
		s := foundScope{namespace: path.Dir(facts.Scope), name: path.Base(facts.Scope)}
		for _, m := range facts.Members {
			if u, err := url.Parse(m.REST); err == nil && u.Host != "" {
				if rest := u.Scheme + "://" + u.Host; !slices.Contains(s.rest, rest) { // a node may have been renamed
					s.rest = append(s.rest, rest)
				}
			}
		}
		if len(s.rest) > 0 {
			s.findCA(ctx)
			scopes = append(scopes, s)
		}
	}
	return scopes, nil
}
