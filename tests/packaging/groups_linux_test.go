//go:build nightly

package packaging

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

type labels map[string]string

type labelSelector struct {
	Labels      labels `yaml:"matchLabels"`
	Expressions []struct {
		Key, Operator string
		Values        []string
	} `yaml:"matchExpressions"`
}

func (s labelSelector) matches(l labels) bool {
	ok := len(s.Labels)+len(s.Expressions) > 0
	for key, value := range s.Labels {
		ok = ok && l[key] == value
	}
	for _, e := range s.Expressions {
		ok = ok && e.Operator == "In" && slices.Contains(e.Values, l[e.Key])
	}
	return ok
}

// at returns the value at a YAML path in an object.
func at[T any](t *testing.T, object, path string) (value T) {
	t.Helper()
	p, err := yaml.PathString(path)
	proc.Must(t, err)
	proc.Must(t, p.Read(strings.NewReader(object), &value))
	return value
}

func TestChartGroupSelectors(t *testing.T) {
	t.Parallel()
	const values = "settings.cross-slot=refuse," + withMonitor
	chart, names := render(t, values+",groups=3"), []string{"kv", "kv-g2", "kv-g3"}
	for name, want := range render(t, values+",settings.follower-mode=redirect") {
		if name != "NetworkPolicy/kv" && name != "ServiceMonitor/kv" && strings.TrimSpace(chart[name]) != strings.TrimSpace(want) {
			t.Errorf("more groups change %s to:\n%s", name, chart[name])
		}
	}
	for _, group := range names {
		pod := at[labels](t, chart["StatefulSet/"+group], "$.spec.template.metadata.labels")
		for _, owner := range names {
			for _, s := range []labelSelector{
				at[labelSelector](t, chart["StatefulSet/"+owner], "$.spec.selector"),
				at[labelSelector](t, chart["StatefulSet/"+owner], "$.spec.template.spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector"),
				at[labelSelector](t, chart["StatefulSet/"+owner], "$.spec.template.spec.topologySpreadConstraints[0].labelSelector"),
				at[labelSelector](t, chart["PodDisruptionBudget/"+owner], "$.spec.selector"),
				{Labels: at[labels](t, chart["Service/"+owner+"-nodes"], "$.spec.selector")},
			} {
				if got := s.matches(pod); got != (owner == group) {
					t.Errorf("%v of %s matches the pods of %s: %v", s, owner, group, got)
				}
			}
		}
		for _, path := range []string{"$.spec.podSelector", "$.spec.ingress[1].from[0].podSelector"} {
			if !at[labelSelector](t, chart["NetworkPolicy/kv"], path).matches(pod) {
				t.Errorf("the network policy's %s omits %s", path, group)
			}
		}
		if !(labelSelector{Labels: at[labels](t, chart["Service/kv-groups"], "$.spec.selector")}).matches(pod) {
			t.Errorf("the second seed omits %s", group)
		}
		if !at[labelSelector](t, chart["ServiceMonitor/kv"], "$.spec.selector").matches(at[labels](t, chart["Service/"+group+"-nodes"], "$.metadata.labels")) {
			t.Errorf("%s is not scraped", group)
		}
	}
}

func TestChartRefusesGroups(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"groups=2":                           "set settings.cross-slot=refuse",
		"groups=2,settings.cross-slot=count": "set settings.cross-slot=refuse",
		"groups=2,settings.cross-slot=refuse,settings.group=a": "settings.group cannot be combined",
		"clients=plain,settings.follower-mode=redirect":        "clients=plain cannot be combined",
	} {
		out, _ := exec.Command(tool(t, "helm"), "template", "kv", released(t, "raftkv-*.tgz"), "--set", values).CombinedOutput()
		wantIn(t, string(out), want)
	}
}

// A release with TLS is upgraded from one group to two, and its plain clients keep their keys.
func TestChartGrows(t *testing.T) {
	t.Parallel()
	const values = "tls.secretName=kv,tls.certKey=$(POD_NAME).crt,tls.keyKey=$(POD_NAME).key," + withMonitor
	e, before, chart := newEngine(t), render(t, values).statefulSet(t), render(t, values+",groups=2,settings.cross-slot=refuse,clients=plain")
	dir := filepath.Join(e.root, "tls")
	output(t, exec.Command(released(t, "raftkv_*_linux_ARCH"), "certs", "--dir", dir, "--node-id", "kv-0,kv-1,kv-2,kv-g2-0,kv-g2-1,kv-g2-2", "--client", "app",
		"--host", "kv-nodes.db.svc.cluster.local,kv-g2-nodes.db.svc.cluster.local"))
	output(t, exec.Command("chown", "-R", e.config.User, dir))
	var set object
	chart.decode(t, "StatefulSet/kv-g2", &set)
	ready := set.Spec.Template.Spec.Containers[0].Ready.Exec.Command
	old, added := e.addPods(before), e.addPods(set)
	for _, pod := range slices.Concat(old, added) {
		e.run(pod)
	}
	e.awaitProbe(ready, slices.Concat(old, added)...)
	login := []string{"-a", "secret", "--tls", "--cacert", dir + "/ca.crt", "--cert", dir + "/client-app.crt", "--key", dir + "/client-app.key"}
	e.wantReply("OK", slices.Concat(login, []string{"-h", old[0].ip, "SET", "a", "v"})...) // slot 15495, which moves
	for i, next := range e.addPods(chart.statefulSet(t)) {                                 // a rolling update
		proc.Must(t, old[i].end(syscall.SIGTERM))
		old[i].env = next.env
		e.run(old[i])
		e.awaitProbe(ready, old[i])
	}
	e.wantReply("OK", slices.Concat(login, []string{"-h", old[0].ip}, addScraper)...)
	for _, want := range []string{`raftkv_group_slots{raftkv_group="g2"} 8192`, `raftkv_keys{db="0",raftkv_group="g2"} 1`} {
		proc.Eventually(t, 2*proc.Timeout, "the slots move", func() error {
			if !strings.Contains(e.scrape(chart, added[0]), want) {
				return fmt.Errorf("the scrape lacks %s", want)
			}
			return nil
		})
	}
	for _, pod := range old {
		e.wantReply("v", slices.Concat(login, []string{"-h", pod.ip, "GET", "a"})...)
	}
}
