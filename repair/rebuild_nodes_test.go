package repair

import (
	"maps"
	"testing"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/setup"
)

// A wrong pair would delete a Node that stays, or wait for one that never registers.
func TestFindNewNames(t *testing.T) {
	got := findNewNames([]string{"cp1=10.0.1.1", "cp2=cp2@10.0.1.2", "cp3=typo@10.0.1.3", "typo=new3@10.0.1.3"})
	if want := map[string]string{"cp3": "new3"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestCheckNode(t *testing.T) {
	for value, isValid := range map[string]bool{"a=10.0.1.1": true, "a=ip-10-0-1-1.ec2.internal@10.0.1.1": true,
		"a=b@fd00::1": true, "a=host.example": false, "a=Big_1@10.0.1.1": false} {
		s, err := setup.ParseSuccessor(value)
		if err != nil || (checkNode(s) == nil) != isValid {
			t.Errorf("%s: %v, %v", value, err, checkNode(s))
		}
	}
}

// The first command has renamed cp1, with a mistyped address.
func TestCorrectedSuccessorNamesTheLostMember(t *testing.T) {
	members, earlier := []config.Member{{Name: "cp4"}, {Name: "cp2"}}, []string{"cp1=cp4@10.0.9.9"}
	for given, want := range map[string]string{"cp1": "cp4", "cp4": "cp4", "cp2": "cp2", "typo": "typo"} {
		if got := findPresentName(given, members, earlier); got != want {
			t.Errorf("%s: got %s, want %s", given, got, want)
		}
	}
}
