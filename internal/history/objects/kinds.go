package objects

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/requorum/requorum/internal/k8s/kubeapi"
	"github.com/requorum/requorum/internal/text/safetext"
)

// A Kind is a kind of objects.
type Kind struct {
	Dir      string // of its keys, below the prefix
	Resource string // its plural in the API
	Group    string
	Name     string // such as Deployment; empty if no definition is known
	Short    []string
	Global   bool // its objects have no namespace
}

// The directories of kinds with rules of their own.
const (
	Namespaces  = "namespaces"
	Definitions = "apiextensions.k8s.io/customresourcedefinitions"
	Pods        = "pods"
	Jobs        = "jobs"
	Services    = "services/specs"
	Endpoints   = "services/endpoints"
	Secrets     = "secrets"
	ConfigMaps  = "configmaps"
	Accounts    = "serviceaccounts"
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
var builtInKinds = sync.OnceValue(func() map[string]Kind {
	dirs := map[string]string{"nodes": "minions", "replicationcontrollers": "controllers", "ingresses": "ingress",
		"services": Services, "endpoints": Endpoints, "customresourcedefinitions": Definitions,
		"apiservices": "apiregistration.k8s.io/apiservices"}
	plural, all := strings.NewReplacer("y.", "ies", "ss.", "sses", "s.", "s", ".", "s"), map[string]Kind{}
	for group, list := range builtIn {
		for entry := range strings.FieldsSeq(list) {
			entry, global := strings.CutPrefix(entry, "*")
			names := strings.Split(entry, ",")
			resource := plural.Replace(strings.ToLower(names[0]) + ".")
			dir := cmp.Or(dirs[resource], resource)
			all[dir] = Kind{Dir: dir, Resource: resource, Group: group, Name: names[0], Short: names[1:], Global: global}
		}
	}
	return all
})

// categoryAll are the directories of kubectl's "all".
var categoryAll = []string{Pods, "controllers", Services, "daemonsets", "deployments", "replicasets", "statefulsets",
	"horizontalpodautoscalers", "cronjobs", Jobs}

// DefinedBy returns the kind of a CustomResourceDefinition.
func DefinedBy(definition kubeapi.Object) Kind {
	spec, names := definition.Part("spec"), definition.Part("spec", "names")
	return Kind{Dir: spec.Text("group") + "/" + names.Text("plural"), Resource: names.Text("plural"),
		Group: spec.Text("group"), Name: names.Text("kind"), Global: spec.Text("scope") == "Cluster",
		Short: append(names.Texts("shortNames"), names.Text("singular"))}
}

// isCalled reports whether kubectl takes a word in lower case for the kind: NAME, NAME.GROUP or NAME.VERSION.GROUP.
func (k Kind) isCalled(word string) bool {
	name, group, _ := strings.Cut(word, ".")
	version, rest, _ := strings.Cut(group, ".")
	return name != "" && (name == k.Resource || name == strings.ToLower(k.Name) || slices.Contains(k.Short, name)) &&
		(strings.HasPrefix(k.Group, group) || strings.HasPrefix(version, "v") && rest == k.Group)
}

// An ID names an object.
type ID struct{ Dir, Namespace, Name string }

// parseID returns the object with a key below the prefix. ok is false for the API server's own records.
func parseID(key string) (id ID, ok bool) {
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
func (id ID) IsCustom() bool { return builtInKinds()[id.Dir].Dir == "" }

// IsNoise reports whether the object is an event or a lease.
func (id ID) IsNoise() bool { return id.Dir == "events" || id.Dir == "leases" }

// Resource returns the plural of the kind in the API.
func (id ID) Resource() string { return cmp.Or(builtInKinds()[id.Dir].Resource, path.Base(id.Dir)) }

// Kind returns a name of the kind that kubectl understands.
func (id ID) Kind() string {
	if k, ok := builtInKinds()[id.Dir]; ok {
		return strings.ToLower(k.Name)
	}
	if group, resource, ok := strings.Cut(id.Dir, "/"); ok {
		return resource + "." + group
	}
	return id.Dir
}

// Ref returns KIND/NAME.
func (id ID) Ref() string { return id.Kind() + "/" + id.Name }

// String returns the object as arguments of kubectl.
func (id ID) String() string {
	if id.Namespace == "" {
		return safetext.Line(id.Ref())
	}
	return safetext.Line(id.Ref() + " -n " + id.Namespace)
}
