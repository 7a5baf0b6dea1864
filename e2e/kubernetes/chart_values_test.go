package kubernetes

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// These tests show that the chart follows Helm's conventions. They need Helm, but no cluster.

const (
	chartSource = "../../deploy/helm/requorum"
	// leastValues are enough for an installation, with a store.
	leastValues = "unencrypted=true,etcd.endpoints={http://etcd:2379},"
	// allObjects switches on each template but that of cronJob.
	allObjects = "storeClaim=store,statefulSet=etcd,restore.enabled=true,networkPolicy=true," +
		"monitoring.serviceMonitor=true,monitoring.rules=true,monitoring.dashboard=true,"
)

func runHelm(t *testing.T, args ...string) command.Result {
	t.Helper()
	home := t.TempDir()
	o := command.Options{Env: []string{"HOME=" + home, "KUBECONFIG=" + filepath.Join(home, "none")}}
	return command.Run(t, o, append([]string{needHelm(t)}, args...)...)
}

// rehearse returns the manifests and the notes of the release guard.
func rehearse(t *testing.T, dir, values string, flags ...string) command.Result {
	t.Helper()
	args := []string{"install", "guard", dir, "-n", "db", "--dry-run=client", "--set", leastValues + values}
	return runHelm(t, append(args, flags...)...)
}

// copyWithEarlierValues returns the chart as helm upgrade --reuse-values sees it.
func copyWithEarlierValues(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "requorum")
	command.Run(t, command.Options{}, "sh", "-ec", `cp -r "$0" "$1"; cp testdata/values-0.2.0.yaml "$1/values.yaml"`,
		chartSource, dir).Exits(t, command.ExitOK)
	return dir
}

func TestChartPassesLint(t *testing.T) {
	runHelm(t, "lint", "--strict", chartSource, "--set", leastValues+allObjects).Exits(t, command.ExitOK)
}

func TestChartGivesEveryPodTheUsualValues(t *testing.T) {
	for _, values := range []string{allObjects, "storeClaim=store,kubeadm=true,cronJob=@hourly"} {
		r := rehearse(t, chartSource, values, "-f", "testdata/usual.yaml").Exits(t, command.ExitOK, "containers:")
		_, manifests, _ := strings.Cut(r.Stdout, "HOOKS:")
		manifests, _, _ = strings.Cut(manifests, "NOTES:")

		for object := range strings.SplitSeq(manifests, "\n---\n") {
			if _, err := yaml.YAMLToJSONStrict([]byte(object)); err != nil {
				t.Errorf("%v:\n%s", err, object)
			}
			if strings.Count(object, "guard") != strings.Count(object, "instance: guard") {
				t.Errorf("fullnameOverride leaves the name of the release:\n%s", object)
			}
			if !strings.Contains(object, "containers:") {
				continue
			}

			for _, want := range []string{"registry.example/requorum:20270103", "imagePullPolicy: Always", "team: data",
				"note: kept", "disk: fast", "key: dedicated", "nodeAffinity:", "priorityClassName: urgent", "fsGroup: 2000",
				"readOnlyRootFilesystem: false", "allowPrivilegeEscalation: false", `"emptyDir"`, `"/extra"`} {
				if !strings.Contains(object, want) {
					t.Errorf("a pod lacks %s:\n%s", want, object)
				}
			}
			if strings.Contains(values, "kubeadm") && strings.Count(object, "node-role.kubernetes.io") != 2 {
				t.Errorf("a pod leaves the control plane:\n%s", object)
			}
		}
	}

	mustLack(t, rehearse(t, chartSource, allObjects+"enabled=false"), "kind:")
	rehearse(t, chartSource, allObjects+"nameOverride=backup,image.digest=sha256:0").
		Exits(t, command.ExitOK, "name: guard-backup\n", "image: requorum@sha256:0")
	rehearse(t, chartSource, allObjects+"image.registry=own.example").
		Exits(t, command.ExitOK, "image: own.example/requorum:latest")
	rehearse(t, chartSource, allObjects+"image=own:1").Exits(t, command.ExitOK, `image: "own:1"`, "image: own:1")
}

// Argo CD sees no cluster, and would restart the pods if two results differed.
func TestChartForKubeadmHasNoAddress(t *testing.T) {
	const values = "kubeadm=true,unencrypted=true,store.s3.bucket=b,replicas=2,serve.tlsSecret=a,serve.tokenSecret=b"
	template := func(more string) command.Result {
		return runHelm(t, "template", "requorum", chartSource, "--set", values+more).Exits(t, command.ExitOK)
	}
	first := template("").Exits(t, command.ExitOK, "endpoints_from: "+manifests+"/etcd.yaml")
	mustLack(t, first, "endpoints:")
	if second := template(""); second.Stdout != first.Stdout {
		t.Errorf("the manifests differ:\n%s\n%s", first.Stdout, second.Stdout)
	}
	mustLack(t, template(",etcd.endpoints={https://etcd:2379}").Exits(t, command.ExitOK, "https://etcd:2379"),
		"endpoints_from")
}

func TestChartLeavesADeadNode(t *testing.T) {
	const soon, bucket = "tolerationSeconds: 10", "kubeadm=true,store.s3.bucket=b"
	r := rehearse(t, chartSource, bucket).Exits(t, command.ExitOK, "priorityClassName: system-cluster-critical")
	if n := strings.Count(r.Stdout, soon); n != 2 {
		t.Errorf("%d short tolerations, want those of the service for not-ready and unreachable:\n%s", n, r.Stdout)
	}
	mustLack(t, rehearse(t, chartSource, "storeClaim=store"), soon)
	mustLack(t, rehearse(t, chartSource, bucket+",spoolClaim=spool"), soon)
	mustLack(t, rehearse(t, chartSource, "store.s3.bucket=b"), "priorityClassName")
}

func TestChartWorksWithoutThePodNetwork(t *testing.T) {
	const bucket = "store.s3.bucket=b,"
	mustLack(t, rehearse(t, chartSource, bucket), "hostNetwork")
	mustLack(t, rehearse(t, chartSource, bucket+"kubeadm=true,hostNetwork=true").
		Exits(t, command.ExitOK, "hostNetwork: true", "containerPort: 9379"), "dnsPolicy")
	rehearse(t, chartSource, bucket+"dnsPolicy=Default").Exits(t, command.ExitOK, "dnsPolicy: Default")
	rehearse(t, chartSource, bucket+"statefulSet=etcd,hostNetwork=true").
		Exits(t, command.ExitOK, "dnsPolicy: ClusterFirstWithHostNet")
	runHelm(t, "show", "chart", chartSource).Exits(t, command.ExitOK, "appVersion:")
}

func TestChartRejectsMistakes(t *testing.T) {
	for values, want := range map[string]string{
		"store.s3.bucket=b,store.s3.pathStyle=true":   "pathStyle",
		"store.s3.region=r":                           "bucket",
		"store.s3.bucket=b,store.file=/b":             "one kind",
		"storeClaim=store,settings.retention.dayly=1": "dayly",
		"storeClaim=store,storeCASecret=ca":           "storeCASecret needs",
		"storeClaim=store,serve.tokenSecret=token":    "set serve.enabled",
	} {
		rehearse(t, chartSource, values).Exits(t, 1, want)
	}
}

func TestChartWorksWithReusedValues(t *testing.T) {
	earlier := copyWithEarlierValues(t)
	r := rehearse(t, earlier, allObjects+"settings.objectives.rpo=null,settings.signers={ed25519:old},"+
		"signers={ed25519:new}").Exits(t, command.ExitOK, "- ed25519:old", "- ed25519:new",
		"selector: {matchLabels: {app.kubernetes.io/name: guard, app.kubernetes.io/component: serve}}")
	mustLack(t, r, "rpo: null")
	mustLack(t, r, "--stores-only") // which the earlier image lacks

	rehearse(t, earlier, "storeClaim=store,kubeadm=true,cronJob=@hourly").Exits(t, command.ExitOK)
	rehearse(t, earlier, "storeClaim=store,image.tag=2").Exits(t, 1, "set image.repository")
}

func TestChartChecksTheStore(t *testing.T) {
	const besideService = "requiredDuringScheduling"
	rehearse(t, chartSource, "storeClaim=store").Exits(t, command.ExitOK, "--stores-only", besideService)
	mustLack(t, rehearse(t, chartSource, "storeClaim=store,checkStore=false"), "--stores-only")
	mustLack(t, rehearse(t, chartSource, "storeClaim=store,replicas=0"), besideService)
	mustLack(t, rehearse(t, chartSource, "storeClaim=store,cronJob=@hourly"), besideService)
}

func TestChartSaysIfNoOneIsAlerted(t *testing.T) {
	const silent, slack = "No one is alerted", "storeClaim=store,notify.to[0].slack.url=https://slack.example"
	rehearse(t, chartSource, "storeClaim=store").Exits(t, command.ExitOK, silent)
	mustLack(t, rehearse(t, chartSource, slack).Exits(t, command.ExitOK, "url: https://slack.example"), silent)
	rehearse(t, chartSource, slack+",cronJob=@hourly").Exits(t, command.ExitOK, "there are no alerts")
}

func TestChartOpensThePortOfItsStore(t *testing.T) {
	rehearse(t, chartSource, "networkPolicy=true,store.s3.bucket=b,store.s3.endpoint=https://minio.example:9000").
		Exits(t, command.ExitOK, "[{port: 2379}, {port: 443}, {port: 9000}]")
}

func TestChartGeneratesOnlyMissingSecrets(t *testing.T) {
	const scraped = "storeClaim=store,monitoring.serviceMonitor=true,"
	rehearse(t, chartSource, scraped).Exits(t, command.ExitOK, "kind: Secret", `"serverName":"guard.db.svc"`,
		`{name: "guard-listener", key: token}`)
	mustLack(t, rehearse(t, chartSource, scraped+"serve.tlsSecret=own,serve.tokenSecret=own"), "guard-listener")
}

func TestChartPrintsTheURLOfItsStore(t *testing.T) {
	for _, store := range []string{
		`{"s3":{"bucket":"b","endpoint":"https://minio.example:9000","path_style":true,"prefix":"a/b","region":"r"}}`,
		`{"s3":{"bucket":"b","endpoint":"https://10.0.0.9:9000","server_name":"minio.example"}}`,
		`{"azure":{"account":"a","container":"c"}}`,
	} {
		notes := rehearse(t, chartSource, "kubeadm=true", "--set-json", "store="+store).
			Exits(t, command.ExitOK, "requorum repair etcd --store '").Stdout
		url := regexp.MustCompile(`--store '(.*)'`).FindStringSubmatch(notes)[1]

		parsed, err := config.ParseStoreURL(url)
		if err != nil {
			t.Fatal(err)
		}
		if got := must(parsed.Inline()); got != store {
			t.Errorf("%s is %s, not %s", url, got, store)
		}
	}

	rehearse(t, chartSource, allObjects).Exits(t, command.ExitOK, "job/guard-restore -- /requorum restore etcd")
}
