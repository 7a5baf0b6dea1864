package setup

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/internal/text/setting"
	"github.com/requorum/requorum/storage/catalog"
)

// A foundScope is a Patroni scope with the REST addresses that its nodes registered.
type foundScope struct {
	namespace, name string
	rest            []string
}

func (s foundScope) String() string {
	name := strings.TrimPrefix(path.Join(s.namespace, s.name), defaultNamespace+"/")
	return fmt.Sprintf("the Patroni scope %s with %s", safetext.Line(name), catalog.Count(len(s.rest), "node"))
}

// entry returns the scope as an agent in a configuration.
func (s foundScope) entry() string {
	namespace := ""
	if s.namespace != "" && s.namespace != defaultNamespace {
		namespace = ", namespace: " + setting.Scalar(s.namespace)
	}
	return fmt.Sprintf("patroni: {scope: %s%s, rest: %s}", setting.Scalar(s.name), namespace, inlineList(s.rest))
}

// defaultNamespace is Patroni's default, and the only one that init searches.
const defaultNamespace = "/service"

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
			scopes = append(scopes, s)
		}
	}
	return scopes, nil
}
