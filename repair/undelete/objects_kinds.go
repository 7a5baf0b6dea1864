package undelete

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/message"
)

// An ObjectKind is a kind of objects.
type ObjectKind struct {
	Dir      string // of its keys, below the prefix
	Resource string // its plural in the API
	Group    string
	Name     string // such as Deployment; empty if no definition is known
	Short    []string
	Global   bool // its objects have no namespace
}

// The directories of kinds with rules of their own.
const (
	namespaces  = "namespaces"
	definitions = "apiextensions.k8s.io/customresourcedefinitions"
	pods        = "pods"
	jobs        = "jobs"
	services    = "services/specs"
	endpoints   = "services/endpoints"
	secrets     = "secrets"
	configMaps  = "configmaps"
	accounts    = "serviceaccounts"
	Claims      = "persistentvolumeclaims"
	Volumes     = "persistentvolumes"
)

// builtIn are the stored kinds of each group, with their short names. A star marks those without a namespace.
var builtIn = map[string]string{
	"": "ConfigMap,cm Endpoints,ep Event,ev LimitRange,limits *Namespace,ns *Node,no *PersistentVolume,pv Pod,po " +
		"PersistentVolumeClaim,pvc PodTemplate ReplicationController,rc ResourceQuota,quota Secret Service,svc " +
		"ServiceAccount,sa",
	"admissionregistration.k8s.io": "*MutatingAdmissionPolicy *MutatingAdmissionPolicyBinding " +
		"*ValidatingAdmissionPolicy *ValidatingAdmissionPolicyBinding " +
		"*MutatingWebhookConfiguration *ValidatingWebhookConfiguration",
	"apiextensions.k8s.io":         "*CustomResourceDefinition,crd,crds",
	"apiregistration.k8s.io":       "*APIService",
	"apps":                         "ControllerRevision DaemonSet,ds Deployment,deploy ReplicaSet,rs StatefulSet,sts",
	"autoscaling":                  "HorizontalPodAutoscaler,hpa",
	"batch":                        "CronJob,cj Job",
	"certificates.k8s.io":          "*CertificateSigningRequest,csr *ClusterTrustBundle",
	"coordination.k8s.io":          "Lease",
	"discovery.k8s.io":             "EndpointSlice",
	"flowcontrol.apiserver.k8s.io": "*FlowSchema *PriorityLevelConfiguration",
	"networking.k8s.io":            "Ingress,ing *IngressClass *IPAddress,ip NetworkPolicy,netpol *ServiceCIDR",
	"node.k8s.io":                  "*RuntimeClass",
	"policy":                       "PodDisruptionBudget,pdb",
	"rbac.authorization.k8s.io":    "*ClusterRole *ClusterRoleBinding Role RoleBinding",
	"resource.k8s.io":              "*DeviceClass ResourceClaim ResourceClaimTemplate *ResourceSlice",
	"scheduling.k8s.io":            "*PriorityClass,pc",
	"storage.k8s.io": "*CSIDriver *CSINode CSIStorageCapacity *StorageClass,sc *VolumeAttachment " +
		"*VolumeAttributesClass,vac",
}

// builtInKinds returns the built-in kinds by their directories.
var builtInKinds = sync.OnceValue(func() map[string]ObjectKind {
	dirs := map[string]string{"nodes": "minions", "replicationcontrollers": "controllers", "ingresses": "ingress",
		"services": services, "endpoints": endpoints, "customresourcedefinitions": definitions,
		"apiservices": "apiregistration.k8s.io/apiservices"}
	plural, all := strings.NewReplacer("y.", "ies", "ss.", "sses", "s.", "s", ".", "s"), map[string]ObjectKind{}
	for group, list := range builtIn {
		for entry := range strings.FieldsSeq(list) {
			entry, global := strings.CutPrefix(entry, "*")
			names := strings.Split(entry, ",")
			resource := plural.Replace(strings.ToLower(names[0]) + ".")
			dir := cmp.Or(dirs[resource], resource)
			all[dir] = ObjectKind{Dir: dir, Resource: resource, Group: group, Name: names[0], Short: names[1:], Global: global}
		}
	}
	return all
})

// categoryAll are the directories of kubectl's "all".
var categoryAll = []string{pods, "controllers", services, "daemonsets", "deployments", "replicasets", "statefulsets",
	"horizontalpodautoscalers", "cronjobs", jobs}

// definedBy returns the kind of a CustomResourceDefinition.
func definedBy(definition kubeapi.Object) ObjectKind {
	spec, names := definition.Part("spec"), definition.Part("spec", "names")
	return ObjectKind{Dir: spec.Text("group") + "/" + names.Text("plural"), Resource: names.Text("plural"),
		Group: spec.Text("group"), Name: names.Text("kind"), Global: spec.Text("scope") == "Cluster",
		Short: append(names.Texts("shortNames"), names.Text("singular"))}
}

// isCalled reports whether kubectl takes a word in lower case for the kind: NAME, NAME.GROUP or NAME.VERSION.GROUP.
func (k ObjectKind) isCalled(word string) bool {
	name, group, _ := strings.Cut(word, ".")
	version, rest, _ := strings.Cut(group, ".")
	return name != "" && (name == k.Resource || name == strings.ToLower(k.Name) || slices.Contains(k.Short, name)) &&
		(strings.HasPrefix(k.Group, group) || strings.HasPrefix(version, "v") && rest == k.Group)
}

// An ObjectID names an object.
type ObjectID struct{ Dir, Namespace, Name string }

// parseID returns the object with a key below the prefix. ok is false for the API server's own records.
func parseID(key string) (id ObjectID, ok bool) {
	dir, rest, _ := strings.Cut(key, "/")
	if dir == "services" || strings.Contains(dir, ".") {
		resource, after, _ := strings.Cut(rest, "/")
		dir, rest = key[:min(len(key), len(dir)+1+len(resource))], after
	}
	if id.Namespace, id.Name, ok = strings.Cut(rest, "/"); !ok {
		id.Namespace, id.Name = "", rest
	}
	id.Dir = dir
	return id, id.Name != "" && dir != "masterleases" && dir != "peerserverleases" && dir != "ranges"
}

// IsCustom reports whether the kind is not built in.
func (id ObjectID) IsCustom() bool { return builtInKinds()[id.Dir].Dir == "" }

// IsNoise reports whether the object is an event or a lease.
func (id ObjectID) IsNoise() bool { return id.Dir == "events" || id.Dir == "leases" }

// Resource returns the plural of the kind in the API.
func (id ObjectID) Resource() string {
	return cmp.Or(builtInKinds()[id.Dir].Resource, path.Base(id.Dir))
}

// Kind returns a name of the kind that kubectl understands.
func (id ObjectID) Kind() string {
	if k, ok := builtInKinds()[id.Dir]; ok {
		return strings.ToLower(k.Name)
	}
	if group, resource, ok := strings.Cut(id.Dir, "/"); ok {
		return resource + "." + group
	}
	return id.Dir
}

// Ref returns KIND/NAME.
func (id ObjectID) Ref() string { return id.Kind() + "/" + id.Name }

// String returns the object as arguments of kubectl.
func (id ObjectID) String() string {
	if id.Namespace == "" {
		return message.SafeLine(id.Ref())
	}
	return message.SafeLine(id.Ref() + " -n " + id.Namespace)
}
