package undelete

import (
	"context"
	"fmt"
	"regexp"

	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/message"
)

var webhookKinds = []string{"mutatingwebhookconfigurations", "validatingwebhookconfigurations"}

// failedWebhook matches the error of an API server that cannot reach a webhook. Only its text has the name.
var failedWebhook = regexp.MustCompile(`failed calling webhook "([^"]+)"`)

// A webhook is an admission webhook that a Service in the cluster serves.
type webhook struct {
	name                   string
	configuration, service ObjectID
}

// explainWebhook rewrites the problem of a step if the cause is a webhook whose own Service is a part of the plan. Its
// pods may need the very object that it blocks, so waiting does not help.
func (p *Plan) explainWebhook(ctx context.Context, s *Step) {
	found := failedWebhook.FindStringSubmatch(s.Problem)
	if found == nil {
		return
	}
	if w := p.findWebhook(ctx, found[1]); w != nil {
		s.webhook, s.Problem = w, fmt.Sprintf("the webhook %s of %s blocks it, and does not answer until the pods of %s "+
			"are back", w.name, w.configuration, w.service)
	}
}

// findWebhook returns the webhook with a name if the plan has its Service. It returns nil if that is not known.
func (p *Plan) findWebhook(ctx context.Context, name string) *webhook {
	for _, kind := range webhookKinds {
		list, _ := p.api.Get(ctx, kubeapi.Path("admissionregistration.k8s.io/v1", kind, "", "")) // else the error stays
		for _, configuration := range list.Parts("items") {
			for _, hook := range configuration.Parts("webhooks") {
				target := hook.Part("clientConfig", "service")
				service := ObjectID{Dir: services, Namespace: target.Text("namespace"), Name: target.Text("name")}
				if hook.Text("name") == name && p.steps[service] != nil {
					return &webhook{name, ObjectID{Dir: kind, Name: configuration.Name()}, service}
				}
			}
		}
	}
	return nil
}

// offerWithout returns the way around a webhook: its configuration is deleted, and returns after its pods.
func (p *Plan) offerWithout(w webhook) message.Choice {
	choice := message.Repeat(message.At(p.Ref())).
		After(message.QuoteCommand("kubectl", "delete", w.configuration.Ref())).
		Losing("the checks of this webhook in the whole cluster, until it is undeleted")
	if s := p.steps[w.configuration]; s == nil || !s.returns() {
		choice.Then = new(message.Run("kube undelete", p.Cluster, w.configuration.Ref()).With(p.options.Access...))
	}
	return choice
}
