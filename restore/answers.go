package restore

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/text/advice"
)

const acceptFlag = "--accept-unverified"

// Answers are the operator's answers to refusals. A resumed run takes them from its plan.
type Answers struct {
	Fenced           []string `json:"fenced,omitempty"`
	KeepLeased       []string `json:"keep_leased,omitempty"`
	DropLeased       []string `json:"drop_leased,omitempty"`
	PatroniSync      string   `json:"patroni_sync,omitempty"`
	OpenPaused       bool     `json:"open_paused,omitempty"`
	AcceptUnverified []string `json:"accept_unverified,omitempty"`
	SetPassword      bool     `json:"set_password,omitempty"`
}

// answersOf returns the answers in the options of a call.
func answersOf(o *Options) Answers {
	a := o.AgentOptions
	return Answers{Fenced: o.Fenced, KeepLeased: a.KeepLeased, DropLeased: a.DropLeased, PatroniSync: a.PatroniSync,
		OpenPaused: a.OpenPaused, AcceptUnverified: a.AcceptUnverified, SetPassword: o.SetPassword}
}

// or returns the answers, and those of b that a lacks.
func (a Answers) or(b Answers) Answers {
	first := func(a, b []string) []string {
		if len(a) > 0 {
			return a
		}
		return b
	}
	return Answers{
		Fenced:           first(a.Fenced, b.Fenced),
		KeepLeased:       first(a.KeepLeased, b.KeepLeased),
		DropLeased:       first(a.DropLeased, b.DropLeased),
		PatroniSync:      cmp.Or(a.PatroniSync, b.PatroniSync),
		OpenPaused:       a.OpenPaused || b.OpenPaused,
		AcceptUnverified: first(a.AcceptUnverified, b.AcceptUnverified),
		SetPassword:      a.SetPassword || b.SetPassword,
	}
}

// agentOptions returns the options of the agents, with the run's answers.
func (r *call) agentOptions() agents.Options {
	o, a := r.AgentOptions, r.answers
	o.KeepLeased, o.DropLeased, o.AcceptUnverified = a.KeepLeased, a.DropLeased, a.AcceptUnverified
	o.PatroniSync, o.OpenPaused, o.Later = a.PatroniSync, a.OpenPaused, r.later
	return o
}

// repeatFlags returns the answers as flags, for commands that are printed.
func (r *call) repeatFlags() (flags []advice.Flag) {
	a := r.answers
	for _, name := range r.ControlPlane.Flags() {
		flags = append(flags, advice.Switch(name))
	}
	add := func(flag string, values ...string) { flags = append(flags, advice.Each(flag, values...)...) }
	add("--without", r.without...)
	add("--fenced", a.Fenced...)
	if r.OtherCluster {
		flags = append(flags, advice.Switch("--other-cluster"))
	}
	if a.PatroniSync != "" {
		add("--patroni-sync", a.PatroniSync)
	}
	if a.OpenPaused {
		flags = append(flags, advice.Switch("--open-paused"))
	}
	if a.SetPassword {
		flags = append(flags, advice.Switch(passwordFlag))
	}
	add("--keep-leased", a.KeepLeased...)
	add("--drop-leased", a.DropLeased...)
	add(acceptFlag, r.AgentOptions.AcceptUnverified...) // it gives rows up, so it counts for one call
	return flags
}

// unusedSettings returns the scopes for which the operator gives settings that the plan does not have.
func (ro *roster) unusedSettings(plan *Plan) []string {
	planned, given := slices.Collect(maps.Values(plan.Source.Keys)), ro.AgentOptions.PatroniConfig
	return slices.DeleteFunc(slices.Sorted(maps.Keys(given)), func(scope string) bool {
		i := slices.IndexFunc(planned, func(value []byte) bool { return bytes.Equal(value, given[scope]) })
		if i >= 0 {
			planned = slices.Delete(planned, i, i+1) // two scopes can have the same file
		}
		return i >= 0
	})
}

// checkSettings fails a new plan that would ignore settings of the operator.
func (ro *roster) checkSettings(plan *Plan) (checks []Check) {
	var held []string
	for _, c := range ro.heldAgents(plan) {
		held = append(held, c.Name)
	}
	for _, scope := range ro.unusedSettings(plan) {
		checks = append(checks, Check{Name: "settings", Status: CheckFailed, Detail: fmt.Sprintf("--patroni-config %s "+
			"would not be used: correct the scope, or leave the flag out. The restore holds %s", scope,
			cmp.Or(nameSome(held), "no scope"))})
	}
	return checks
}

// noteLateSettings adds a note if the operator gives settings to a resumed run that has planned with others.
func (x *execution) noteLateSettings() {
	for _, scope := range x.roster.unusedSettings(x.plan) {
		x.addNote("--patroni-config %s is not used, because the run has its settings already: apply them afterwards "+
			"with `patronictl edit-config --replace`", scope)
	}
}
