package undelete

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kubeapi"
)

// An address is a cluster IP or a node port of a Service.
type address struct {
	name   string // for the operator
	field  string // as the errors of the API server name it
	remove func()
}

func addressesOf(service kubeapi.Object) (all []address) {
	spec := service.Part("spec")
	for _, ip := range spec.Texts("clusterIPs") {
		if ip != "None" {
			all = append(all, address{"address " + ip, "spec.clusterIPs", func() { spec.Remove("clusterIP", "clusterIPs") }})
		}
	}
	addPort := func(in kubeapi.Object, path, field string) {
		if port := in.Number(field); port > 0 {
			all = append(all, address{fmt.Sprint("node port ", port), path + field, func() { in.Remove(field) }})
		}
	}
	addPort(spec, "spec.", "healthCheckNodePort")
	for i, port := range spec.Parts("ports") {
		addPort(port, fmt.Sprintf("spec.ports[%d].", i), "nodePort")
	}
	return all
}

// giveUp lets the API server choose other addresses for a Service, and reports whether there were any.
func (s *Step) giveUp(isTaken func(address) bool) (found bool) {
	for _, a := range addressesOf(s.fresh) {
		if s.Dir == services && isTaken(a) {
			a.remove()
			found, s.Note = true, history.JoinNotes(s.Note, a.name+" is taken, so it gets another one")
		}
	}
	return found
}

// planAddresses gives up the addresses that other Services have now. If these cannot be listed, the creation shows it.
func (p *Plan) planAddresses(ctx context.Context) {
	isService := func(s *Step) bool { return s.Dir == services && s.Action == create && s.live == nil }
	if !slices.ContainsFunc(p.Steps, isService) {
		return
	}
	list, _ := p.api.Get(ctx, kubeapi.Path("v1", "services", "", ""))
	taken := map[string]bool{}
	for _, service := range list.Parts("items") {
		for _, a := range addressesOf(service) {
			taken[a.name] = true
		}
	}
	for _, s := range p.Steps {
		s.giveUp(func(a address) bool { return isService(s) && taken[a.name] })
	}
}
