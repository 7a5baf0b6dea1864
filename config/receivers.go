// This file makes the receivers of notifications and the heartbeats that a configuration names.

package config

import (
	"crypto/tls"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/notify"
)

// Receivers has the receivers of notifications in a configuration.
type Receivers struct {
	notify.Audience
	receivers []Receiver           // what Targets were made of, in the same order
	beats     map[string]SecretURL // what Heartbeats were made of, by cluster
}

// NewReceivers returns the receivers of a configuration. It keeps those that were in the configuration before, so that
// they remember what they have sent. host is the name by which this machine greets mail servers. The error is
// [Problems], with all problems.
func NewReceivers(cfg *Config, host string, before Receivers) (Receivers, error) {
	now := Receivers{Audience: notify.Audience{Wait: time.Duration(cfg.Notify.Wait),
		Repeat: time.Duration(cfg.Notify.Repeat)}, beats: map[string]SecretURL{}}
	var problems Problems
	var taken []int
	for _, one := range perAddress(cfg.Notify.To) {
		r, key := one.Receiver, one.key
		old := -1
		for j, was := range before.receivers {
			// A CA is read when a receiver is made.
			if !slices.Contains(taken, j) && reflect.DeepEqual(r, was) && (r.Email == nil || r.Email.CA == "") {
				old = j
				break
			}
		}
		now.receivers = append(now.receivers, r)
		if old >= 0 {
			taken = append(taken, old)
			now.Targets = append(now.Targets, before.Targets[old])
			continue
		}
		receiver, at, err := newReceiver(r, host)
		if err != nil {
			p := cfg.At(key + "." + at)
			p.What = err.Error()
			problems = append(problems, p)
			continue
		}
		now.Targets = append(now.Targets, notify.Target{Name: key, Receiver: receiver,
			Severity: message.Severity(r.Severity), Clusters: r.Clusters})
	}
	if len(problems) > 0 {
		return Receivers{}, problems
	}
	for _, cl := range cfg.Sorted() {
		if cl.Heartbeat == nil {
			continue
		}
		now.beats[cl.Name] = *cl.Heartbeat
		beat := notify.Heartbeat{Name: "clusters." + cl.Name + ".heartbeat", Cluster: cl.Name,
			Receiver: notify.NewBeat(cl.Heartbeat.Read)}
		if was, ok := before.beats[cl.Name]; ok && reflect.DeepEqual(was, *cl.Heartbeat) {
			i := slices.IndexFunc(before.Heartbeats, func(h notify.Heartbeat) bool { return h.Cluster == cl.Name })
			beat = before.Heartbeats[i]
		}
		now.Heartbeats = append(now.Heartbeats, beat)
	}
	return now, nil
}

// A keyedReceiver is a receiver with its key in the configuration.
type keyedReceiver struct {
	Receiver
	key string
}

// perAddress returns one receiver for each address of an e-mail. A mail server may refuse one of them: the others get
// each message once, and the refusal is reported and tried again like that of any receiver.
func perAddress(to []Receiver) (all []keyedReceiver) {
	for i, r := range to {
		key := fmt.Sprintf("notify.to[%d]", i)
		if r.Email == nil || len(r.Email.To) < 2 {
			all = append(all, keyedReceiver{r, key})
			continue
		}
		for _, address := range r.Email.To {
			email := *r.Email
			email.To = []string{address}
			r.Email = &email
			all = append(all, keyedReceiver{r, key})
		}
	}
	return all
}

// newReceiver makes a receiver; at is the key that an error is about.
func newReceiver(r Receiver, host string) (receiver notify.Receiver, at string, err error) {
	switch {
	case r.Webhook != nil:
		receiver, err = notify.NewWebhook(notify.WebhookOptions{URL: r.Webhook.Read, Bearer: r.Webhook.Bearer(),
			Template: r.Webhook.Template, ContentType: r.Webhook.ContentType})
		return receiver, "webhook.template", err
	case r.Slack != nil:
		return notify.NewSlack(r.Slack.Read), "slack", nil
	case r.Email != nil:
		e := r.Email
		var secure *tls.Config
		if e.CA != "" {
			if secure, err = (TLS{CA: e.CA}).Config(time.Now); err != nil {
				return nil, "email.ca", err
			}
		}
		receiver, err = notify.NewEmail(notify.EmailOptions{Server: e.Server, Security: notify.Security(e.Security),
			TLS: secure, From: e.From, To: strings.Join(e.To, ", "),
			Username: e.Username, Password: e.ReadPassword, Hello: host})
		return receiver, "email", err
	}
	return nil, "", fmt.Errorf("a receiver of no known kind")
}
