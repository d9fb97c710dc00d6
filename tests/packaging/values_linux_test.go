//go:build nightly

package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// contains reports whether got has all that want has. In a list, each wanted item must match some item. A
// wanted null matches only a missing value.
func contains(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		fields, ok := got.(map[string]any)
		for key, value := range want {
			ok = ok && contains(fields[key], value)
		}
		return ok
	case []any:
		items, ok := got.([]any)
		for _, value := range want {
			ok = ok && slices.ContainsFunc(items, func(item any) bool { return contains(item, value) })
		}
		return ok
	}
	return got == want
}

func TestChartValues(t *testing.T) {
	t.Parallel()
	const zone, own = "topologyKey: topology.kubernetes.io/zone", "labelSelector: {matchLabels: {app.kubernetes.io/instance: kv}}"
	const bucket = "settings: {backup-to: 's3://b'}, "
	// Without an object's name, want describes the pod.
	for _, c := range []struct{ values, object, want string }{
		{"", "", "serviceAccountName: null, automountServiceAccountToken: false, topologySpreadConstraints: [{" + zone + ", maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, minDomains: null}]"},
		{"", "PodDisruptionBudget/kv", "spec: {unhealthyPodEvictionPolicy: AlwaysAllow}"},
		{"zoneSpread: required, replicas: 5", "", "topologySpreadConstraints: [{" + zone + ", whenUnsatisfiable: DoNotSchedule, minDomains: 3}]"},
		{"zoneSpread: none, priorityClassName: high", "", "topologySpreadConstraints: null, priorityClassName: high"},
		{"topologySpreadConstraints: [{topologyKey: rack, maxSkew: 2, whenUnsatisfiable: DoNotSchedule}]", "", "topologySpreadConstraints: [{" + zone + "}, {topologyKey: rack, " + own + "}]"},
		{
			"affinity: {nodeAffinity: {a: b}, podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}]}}", "",
			"affinity: {nodeAffinity: {a: b}, podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}, {topologyKey: kubernetes.io/hostname}]}}",
		},
		{"antiAffinity: preferred", "", "affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {" + own + "}}]}}"},
		{"serviceAccount: {create: true, annotations: {a: b}}", "ServiceAccount/kv", "metadata: {annotations: {a: b}}"},
		{"serviceAccount: {create: true}", "", "serviceAccountName: kv"},
		{"serviceAccount: {name: mine, automountToken: true}", "", "serviceAccountName: mine, automountServiceAccountToken: true"},
		{"extraVolumes: [{name: v}], extraVolumeMounts: [{name: v, mountPath: /v}]", "", "volumes: [{name: v}], containers: [{volumeMounts: [{name: v}, {name: data}]}]"},
		{"settings: {backup-keep: 1.5, maxmemory: 1000000000}", "", "containers: [{env: [{name: RAFTKV_BACKUP_KEEP, value: '1.5'}, {name: RAFTKV_MAXMEMORY, value: '1000000000'}]}]"},
		{"settings: {BACKUP_KEEP: 3}", "", "containers: [{env: [{name: RAFTKV_BACKUP_KEEP, value: '3'}]}]"},
		{bucket + "env: [{name: AWS_ENDPOINT_URL, value: 'https://s3.test'}]", "", "containers: [{env: [{name: RAFTKV_BACKUP_TO, value: 's3://b'}]}]"},
		{
			"encryption: {secretName: s, key: k}", "", "volumes: [{name: encryption, secret: {secretName: s, defaultMode: 288, items: [{key: k, path: keys}]}}], " +
				"securityContext: {fsGroup: 65532}, containers: [{volumeMounts: [{name: encryption, mountPath: /encryption}]}]",
		},
		{
			"s3: {secretName: s, endpoint: 'https://s3.test', region: r}", "", "containers: [{env: [{name: AWS_REGION, value: r}, " +
				"{name: AWS_ENDPOINT_URL_S3, value: 'https://s3.test'}, {name: AWS_SECRET_ACCESS_KEY, valueFrom: {secretKeyRef: {name: s}}}]}]",
		},
		{
			bucket + "s3: {endpoint: 'https://s3.test', credentials: web-identity, credentialsEndpoint: 'https://sts.test', roleArn: r}", "",
			"volumes: [{name: s3-token, projected: {sources: [{serviceAccountToken: {path: token, audience: sts.amazonaws.com}}]}}], " +
				"containers: [{volumeMounts: [{name: s3-token, mountPath: /s3-token}], env: [{name: AWS_WEB_IDENTITY_TOKEN_FILE, value: /s3-token/token}, " +
				"{name: AWS_ROLE_ARN, value: r}, {name: RAFTKV_S3_CREDENTIALS, value: web-identity}, {name: RAFTKV_S3_CREDENTIALS_ENDPOINT, value: 'https://sts.test'}]}]",
		},
		{"networkPolicyPeers: [{ipBlock: {cidr: c}}]", "NetworkPolicy/kv", "spec: {ingress: [{ports: [{port: 8000}], from: [{ipBlock: {cidr: c}}, {podSelector: {}}]}]}"},
		{"learnersOf: {home: ['a:1']}, networkPolicy: false", "", "containers: [{livenessProbe: {failureThreshold: 60}}]"},
		{"userID: 1000680000", "", "securityContext: {runAsUser: 1000680000, runAsGroup: 1000680000, fsGroup: 1000680000}"},
		{"userID: assigned", "", "securityContext: {runAsNonRoot: true, runAsUser: null, runAsGroup: null, fsGroup: null}"},
		{"groups: 2, settings: {cross-slot: refuse}, maintenance: [kv-0, kv-g2-2, kv-tools]", "ConfigMap/kv-maintenance", "data: {pods: 'kv-0,kv-g2-2'}"},
		{"headlessAnnotations: {a: b}", "Service/kv-nodes", "metadata: {annotations: {a: b}}"},
	} {
		file := filepath.Join(t.TempDir(), "values.yaml")
		proc.Must(t, os.WriteFile(file, []byte("{"+c.values+"}"), 0o600))
		if c.object == "" {
			c.object, c.want = "StatefulSet/kv", "spec: {template: {spec: {"+c.want+"}}}"
		}
		var got, want any
		chart := renderAs(t, "kv", released(t, "raftkv-*.tgz"), "-f", file)
		chart.decode(t, c.object, &got)
		if proc.Must(t, yaml.Unmarshal([]byte("{"+c.want+"}"), &want)); !contains(got, want) {
			t.Errorf("with %s, %s is not in:\n%s", c.values, c.want, chart[c.object])
		}
	}
}

// Kubernetes rejects two constraints with the same key and action.
func TestChartYieldsZoneConstraint(t *testing.T) {
	t.Parallel()
	const item = "topologySpreadConstraints[0]."
	chart := render(t, item+"topologyKey=topology.kubernetes.io/zone,"+item+"maxSkew=2,"+item+"whenUnsatisfiable=ScheduleAnyway")
	if got := at[[]int](t, chart["StatefulSet/kv"], "$.spec.template.spec.topologySpreadConstraints[*].maxSkew"); !slices.Equal(got, []int{2}) {
		t.Errorf("the constraints allow skews of %v, want only 2", got)
	}
}

func TestChartRefusesValues(t *testing.T) {
	t.Parallel()
	const bucket, learners = "settings.backup-to=s3://b,", "learnersOf.home={a:1},"
	for values, want := range map[string]string{
		"s3.credentials=container":                          "needs settings.backup-to",
		bucket + "s3.credentials=instance":                  "needs s3.credentialsEndpoint",
		bucket + "s3.credentials=container,s3.secretName=s": "needs s3.credentials=static",
		"s3.credentialsEndpoint=https://sts.test":           "cannot be combined",
		"settings.backup-to=s3://b":                         "needs s3.endpoint",
		"env[0].name=RAFTKV_BACKUP_TO,env[0].value=s3://b":  "needs s3.endpoint",
		"settings.maxmemroy=1gb":                            "settings.maxmemroy is not a setting",
		"maintenance={kv-3}":                                "kv-3 is not a pod of this release",
		"userID=0":                                          "userID",
		"encryption.key=k":                                  "needs encryption.secretName",
		"s3.roleArn=r":                                      "need s3.credentials=web-identity",
		"serviceAccount.annotations.a=b":                    "needs serviceAccount.create",
		learners + "networkPolicy=true":                     "needs networkPolicyPeers",
		learners + "learnersOf.g2={b:1}":                    "raise groups",
		learners + "networkPolicy=false,groups=2,settings.cross-slot=refuse": "learnersOf.g2 must list",
	} {
		out, _ := exec.Command(tool(t, "helm"), "template", "kv", released(t, "raftkv-*.tgz"), "--set", values).CombinedOutput()
		wantIn(t, string(out), want)
	}
}

// helm upgrade --reuse-values replaces the chart's defaults with those of the installed chart.
func TestChartTakesEarlierValues(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	output(t, exec.Command("tar", "xf", released(t, "raftkv-*.tgz"), "-C", dir, "--strip-components=1"))
	output(t, exec.Command("cp", "testdata/earlier-values.yaml", filepath.Join(dir, "values.yaml")))
	const values = "groups=2,settings.cross-slot=refuse"
	chart := renderAs(t, "kv", dir, "--set", values)
	if want := render(t, values); !reflect.DeepEqual(chart, want) {
		t.Errorf("got %v, want %v", chart, want)
	}
	var got, want struct {
		Spec struct {
			Selector any
			Service  string `yaml:"serviceName"`
			Policy   string `yaml:"podManagementPolicy"`
			Claims   any    `yaml:"volumeClaimTemplates"`
		}
	}
	chart.decode(t, "StatefulSet/kv", &got)
	proc.Must(t, yaml.Unmarshal([]byte(`spec: {selector: {matchLabels: {app.kubernetes.io/name: raftkv, app.kubernetes.io/instance: kv}}, serviceName: kv-nodes, `+
		`podManagementPolicy: Parallel, volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}}]}`), &want))
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the immutable fields are %v, want %v", got, want)
	}
}

// A second release holds an encrypted copy of the first.
func TestChartLearners(t *testing.T) {
	t.Parallel()
	e, primary := newEngine(t), render(t, "advertiseDomain=east.test").statefulSet(t)
	var standby object
	renderAs(t, "west", released(t, "raftkv-*.tgz"), "--set", "replicas=1,advertiseDomain=west.test,encryption.secretName=keys,networkPolicy=false,"+
		"learnersOf.home={kv-0.east.test:8000,kv-1.east.test:8000,kv-2.east.test:8000}").decode(t, "StatefulSet/west", &standby)
	keys, _, err := keyring.Generate()
	proc.Must(t, err)
	file := filepath.Join(e.root, "encryption/keys")
	proc.Must(t, os.Mkdir(filepath.Dir(file), 0o755))
	proc.Must(t, os.WriteFile(file, keys, 0o440))
	proc.Must(t, os.Chown(file, 0, 65532)) // as the kubelet applies fsGroup

	spec := standby.Spec.Template.Spec.Containers[0]
	voters, learner := e.addPods(primary, "east.test"), e.addPods(standby, "west.test")[0]
	for _, pod := range append([]*container{learner}, voters...) {
		e.run(pod)
	}
	e.awaitProbe(spec.Ready.Exec.Command, learner)
	e.awaitProbe(primary.Spec.Template.Spec.Containers[0].Ready.Exec.Command, voters...)
	const marker = "a value that is easy to find"
	e.wantReply("OK", "-h", voters[0].ip, "-a", "secret", "SET", "k", marker)
	e.wantReply(marker, "-h", learner.ip, "-a", "secret", "GET", "k")
	wantIn(t, fmt.Sprint(e.probe(learner, []string{"/usr/bin/raftkv", "health", "--voter"})), "has no vote")
	proc.Must(t, e.probe(learner, []string{"/usr/bin/raftkv", "backup", "/tmp/a.rdb", "--node", "redis://:secret@127.0.0.1:6379"}))
	proc.Must(t, e.probe(learner, []string{"/usr/bin/raftkv", "verify", "/tmp/a.rdb"}))
	e.awaitProbe(spec.Lifecycle.PreStop.Exec.Command, learner)
	if out, _ := exec.Command("grep", "-rl", marker, learner.volume, voters[0].volume).Output(); strings.Contains(string(out), learner.volume) || len(out) == 0 {
		t.Errorf("the value is readable in %q, want only the voter's volume", out)
	}
}
