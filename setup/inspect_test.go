package setup

import (
	"errors"
	"reflect"
	"testing"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
)

func TestFindTarget(t *testing.T) {
	a := &hostapi.Flags{DataDir: t.TempDir(), AdvertiseClient: []string{"http://a:2379"}}
	b := &hostapi.Flags{DataDir: t.TempDir(), AdvertiseClient: []string{"http://b:2379"}}
	both := []local.Server{{Flags: a}, {Flags: b, Service: hostapi.Service{Docker: "b"}}}
	elsewhere := []string{"http://c:2379"}

	for name, test := range map[string]struct {
		servers   []local.Server
		endpoints []string
		dataDir   string
		want      target // zero if there is none
	}{
		"no server runs": {
			servers: nil,
		},
		"nothing is named": {
			servers: both,
			want:    target{chosenBy: byDefault, endpoints: a.AdvertiseClient},
		},
		"a container has the data dir": {
			servers: both,
			dataDir: b.DataDir,
			want:    target{chosenBy: byDataDir, endpoints: b.AdvertiseClient, containers: []string{"b"}},
		},
		"no running server has the data dir": {
			servers: both,
			dataDir: t.TempDir(),
		},
		"endpoints come before the data dir": {
			servers:   both,
			endpoints: elsewhere,
			dataDir:   a.DataDir,
			want:      target{chosenBy: byEndpoints, endpoints: elsewhere},
		},
	} {
		got, isFound := hostServers{servers: test.servers}.findTarget(config.Flags{Endpoints: test.endpoints}, test.dataDir)
		if !reflect.DeepEqual(got, test.want) || isFound != (test.want.chosenBy != "") {
			t.Errorf("%s: %+v (found: %t), want %+v", name, got, isFound, test.want)
		}
	}
}

func TestDecideInspection(t *testing.T) {
	down, badTLS := etcd.ErrUnreachable, errors.Join(etcd.ErrUnreachable, etcd.ErrTLS)
	another := []local.Server{{}}

	for name, test := range map[string]struct {
		facts inspectionFacts
		want  inspection
	}{
		// The cluster answers.
		"it is the only one": {
			facts: inspectionFacts{chosenBy: byDefault},
			want:  visitMembers,
		},
		"another cluster runs here": {
			facts: inspectionFacts{chosenBy: byDefault, otherServers: another},
			want:  askForEndpoints,
		},
		"the data dir chooses among clusters": {
			facts: inspectionFacts{chosenBy: byDataDir, otherServers: another},
			want:  visitMembers,
		},
		"endpoints choose among clusters": {
			facts: inspectionFacts{chosenBy: byEndpoints, otherServers: another},
			want:  visitMembers,
		},
		"certificates come before the choice of a cluster": {
			facts: inspectionFacts{chosenBy: byDefault, otherServers: another, hasContainerCertificates: true},
			want:  askForCertificates,
		},
		"it is a StatefulSet": {
			facts: inspectionFacts{chosenBy: byEndpoints, isStatefulSet: true},
			want:  useMemberList,
		},

		// The request fails.
		"the server here is unreachable": {
			facts: inspectionFacts{chosenBy: byDefault, failure: down},
			want:  readData,
		},
		"the server here has no leader": {
			facts: inspectionFacts{chosenBy: byDataDir, failure: etcd.ErrNoLeader},
			want:  readData,
		},
		"the handshake fails": {
			facts: inspectionFacts{chosenBy: byDefault, failure: badTLS},
			want:  reportFailure,
		},
		"the handshake fails in an outage": {
			facts: inspectionFacts{chosenBy: byDefault, failure: badTLS, inOutage: true},
			want:  readData,
		},
		"the endpoints are unreachable": {
			facts: inspectionFacts{chosenBy: byEndpoints, failure: down},
			want:  reportFailure,
		},
		"the endpoints are unreachable in an outage": {
			facts: inspectionFacts{chosenBy: byEndpoints, failure: down, inOutage: true},
			want:  readDataOfEndpoints,
		},
		"the data is on another machine": {
			facts: inspectionFacts{chosenBy: byDefault, failure: down, inOutage: true, hasRemoteEngine: true},
			want:  reportFailure,
		},
		"the cluster serves, and refuses the request": {
			facts: inspectionFacts{chosenBy: byDefault, failure: errors.New("permission denied"), inOutage: true},
			want:  reportFailure,
		},
	} {
		got := decideInspection(test.facts)
		if got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}
