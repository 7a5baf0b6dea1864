package restore

import "testing"

// Programs without containers know the formats up to lockFormat. They must refuse exactly the plans that have one.
func TestFormatWithContainer(t *testing.T) {
	members := []Member{{Service: Service{Systemd: "etcd"}}, {Service: Service{Docker: "etcd"}}}
	if without, with := formatFor(members[:1]), formatFor(members); without != PlanFormat || with <= lockFormat {
		t.Errorf("a plan has format %d without a container, and %d with one", without, with)
	}
}

// Earlier programs would take the missing stop command for one that succeeds. They must refuse exactly these plans.
func TestFormatWithStartCommandAlone(t *testing.T) {
	members := []Member{{Service: Service{Start: "a", Stop: "b", Status: "c"}}, {Service: Service{Start: "a"}}}
	if without, with := formatFor(members[:1]), formatFor(members); without != PlanFormat || with <= branchFormat {
		t.Errorf("a plan has format %d with all commands, and %d with start alone", without, with)
	}
}
