package undelete

import (
	"fmt"
	"strings"

	"github.com/requorum/requorum/internal/kubeapi"
)

// tokenType is the type of Secrets into which a controller writes the token of a service account.
const tokenType = "kubernetes.io/service-account-token"

// Annotations.
const (
	accountUID  = "kubernetes.io/service-account.uid" // of a token Secret
	lastApplied = "kubectl.kubernetes.io/last-applied-configuration"
	// undeleting is set by the first write of an undelete to an object, and removed by its last.
	undeleting = "requorum.io/undeleting"
	// rolloutNumber is written by the controller of a Deployment, with its status.
	rolloutNumber = "deployment.kubernetes.io/revision"
)

// renew removes from an object what ties it to its earlier life, so that it can be created again.
func renew(id ObjectID, o kubeapi.Object) {
	o.Remove("status")
	o.Part("metadata").Remove("uid", "resourceVersion", "generation", "selfLink", "creationTimestamp",
		"deletionTimestamp", "deletionGracePeriodSeconds", "ownerReferences", "managedFields")
	switch spec := o.Part("spec"); {
	case id.Dir == pods:
		spec.Remove("nodeName", "priority", "ephemeralContainers")
	case id.Dir == jobs && spec["manualSelector"] != true:
		spec.Remove("selector")
		for _, labeled := range []kubeapi.Object{o, spec.Part("template")} {
			labeled.Part("metadata", "labels").Remove("controller-uid", "batch.kubernetes.io/controller-uid")
		}
	case id.Dir == Claims:
		o.Annotations().Remove("pv.kubernetes.io/bind-completed", "pv.kubernetes.io/bound-by-controller",
			"volume.kubernetes.io/selected-node")
	case id.Dir == Volumes:
		spec.Part("claimRef").Remove("uid", "resourceVersion")
		o.Annotations().Remove("pv.kubernetes.io/bound-by-controller")
	case id.Dir == secrets && o.Text("type") == tokenType:
		o.Part("data").Remove("token", "ca.crt", "namespace")
		o.Annotations().Remove(accountUID)
	}
}

// A Form is how objects are shown.
type Form struct {
	Clean   bool // for kubectl apply
	Secrets bool // with their data
}

// Show returns an object as kubectl get prints it.
func (f Form) Show(s ObjectVersion) (kubeapi.Object, error) {
	o, err := f.show(s)
	f.hide(s.ObjectID, o, o)
	return o, err
}

func (f Form) show(s ObjectVersion) (kubeapi.Object, error) {
	o, err := s.Decode()
	if o.Part("metadata").Remove("managedFields"); f.Clean {
		renew(s.ObjectID, o)
		o.Annotations().Remove(lastApplied)
		if spec := o.Part("spec"); s.Dir == services && spec.Text("clusterIP") != "None" {
			spec.Remove("clusterIP", "clusterIPs")
		}
	}
	return o, err
}

// hide replaces the data of a Secret, and marks what differs from an earlier version. The texts are no base64, so an
// API server rejects them.
func (f Form) hide(id ObjectID, o, earlier kubeapi.Object) {
	if id.Dir != secrets || f.Secrets {
		return
	}
	for name, value := range o.Part("data") {
		text := "(hidden without --show-secrets)"
		if was := earlier.Field("data", name); was != nil && fmt.Sprint(was) != fmt.Sprint(value) {
			text = "(changed; hidden without --show-secrets)"
		}
		o.Set(text, "data", name)
	}
	for name := range o.Annotations() { // tools store whole manifests there
		if text := o.Annotations().Text(name); strings.Contains(text, `"data"`) || strings.Contains(text, `"stringData"`) {
			o.Annotations()[name] = "(hidden without --show-secrets)"
		}
	}
}
