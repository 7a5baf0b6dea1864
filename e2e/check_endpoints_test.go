package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// checkElsewhere runs check by flags, with the first endpoint, and with a spool that remembers no member.
func (s *site) checkElsewhere() command.Result {
	s.t.Helper()
	return s.run("check", "dcs", "--store", s.storeDir(), "--endpoints", s.endpoints[0], "--spool-dir", s.t.TempDir(),
		"--allow-tmpfs-spool")
}

// firstOffer returns the arguments of the first command that a check prints. None of its commands may be a restore.
func firstOffer(t *testing.T, r command.Result) []string {
	t.Helper()
	mustLack(t, r, "requorum restore")
	offers := command.Offers(r.Stdout)
	if len(offers) == 0 {
		t.Fatalf("no command is offered: %s", r)
	}
	return offers[0].Args
}

func TestCheckOfOneStoppedEndpointLeadsToTheOthers(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{plain: true})
	s.put(1, 3)
	s.backup()
	s.Members[0].Stop(t)
	s.Members[1].WaitHealthy(t)

	askAll := firstOffer(t, s.checkElsewhere().Exits(t, checkUnknown))
	mustLack(t, s.run(askAll...).Exits(t, checkWarning, "2 of 3 members healthy"), "requorum restore")

	s.Kill(t)
	s.run(askAll...).Exits(t, checkCritical, "requorum restore")
}

func TestCheckAfterAllMembersWereReplaced(t *testing.T) {
	t.Parallel()
	s := newPlainSite(t, "")
	old := s.Members[0]
	id, added := old.ID(t), s.AddMember(t)
	s.run("check").Exits(t, checkCritical, "2 of 2 members healthy") // there is no backup; it remembers the new member
	client := s.Client(t, added.ClientURL)
	until(t, "the removal of "+old.Name, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		list, err := client.MemberList(ctx)
		if err == nil && len(list.Members) > 1 {
			_, _ = client.MemberRemove(ctx, id) // the next list shows the result, because a leader may not respond
		}
		return err == nil && len(list.Members) == 1
	})
	old.Kill(t)
	s.Members = s.Members[1:]
	added.WaitHealthy(t)
	s.put(4, 6)
	s.backup()

	s.run(firstOffer(t, s.checkElsewhere().Exits(t, checkUnknown))...).Exits(t, command.ExitOK, "1 of 1 members healthy")

	update := firstOffer(t, s.run("check").Exits(t, checkWarning))
	s.run(update...).Exits(t, command.ExitOK, "- member "+old.Name, "+ member "+added.Name)
	s.run("check").Exits(t, command.ExitOK)
}
