package config

import "testing"

// Each address of an e-mail is a receiver of its own, so that a server that refuses one of them keeps the message from
// no one else.
func TestOneReceiverForEachAddress(t *testing.T) {
	cfg := Default()
	email := &Email{Server: "127.0.0.1:25", Security: "plain", From: "requorum@example.com",
		To: []string{"a@example.com", "b@example.com"}}
	cfg.Notify.To = []Receiver{{Email: email}, {Slack: &SecretURL{URLFile: "/nowhere"}}}
	first, err := NewReceivers(cfg, "here", Receivers{})
	if err != nil {
		t.Fatal(err)
	}
	if len(first.Targets) != 3 || first.Targets[0].Name != "notify.to[0]" || first.Targets[2].Name != "notify.to[1]" {
		t.Fatalf("the targets are %+v", first.Targets)
	}
	if len(email.To) != 2 {
		t.Errorf("the configuration was changed: %q", email.To)
	}
	other := *email
	other.To = []string{"b@example.com", "c@example.com"}
	cfg.Notify.To[0].Email = &other
	then, err := NewReceivers(cfg, "here", first)
	if err != nil {
		t.Fatal(err)
	}
	if then.Targets[0].Receiver != first.Targets[1].Receiver || then.Targets[1].Receiver == first.Targets[0].Receiver {
		t.Error("an address that stayed in the configuration would be told everything again")
	}
}
