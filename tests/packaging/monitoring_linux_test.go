//go:build nightly

package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

type secretKey struct{ Name, Key string }

// endpoint is a ServiceMonitor's description of a scrape.
type endpoint struct {
	Port, Scheme string
	BasicAuth    struct{ Username, Password secretKey } `yaml:"basicAuth"`
	TLS          struct {
		CA         struct{ Secret secretKey }
		ServerName string `yaml:"serverName"`
	} `yaml:"tlsConfig"`
}

func (m manifests) endpoint(t *testing.T) endpoint {
	t.Helper()
	var monitor struct {
		Spec struct{ Endpoints []endpoint }
	}
	m.decode(t, "ServiceMonitor/kv", &monitor)
	return monitor.Spec.Endpoints[0]
}

// withMonitor holds the values that enable the ServiceMonitor, and addScraper creates the user in its secret.
const withMonitor = "metrics.serviceMonitor.enabled=true,metrics.serviceMonitor.secretName=scraper"

var addScraper = []string{"ACL", "SETUSER", "prometheus", "on", ">scrape", "+info"}

// scrape fetches a pod's metrics as the ServiceMonitor prescribes.
func (e *engine) scrape(chart manifests, pod *container) string {
	t, ep := e.t, chart.endpoint(e.t)
	type port struct {
		Name string
		Port int
	}
	var service struct{ Spec struct{ Ports []port } }
	chart.decode(t, "Service/kv-nodes", &service)
	i := slices.IndexFunc(service.Spec.Ports, func(p port) bool { return p.Name == ep.Port })
	if i < 0 || ep.BasicAuth.Password != (secretKey{"scraper", "password"}) {
		t.Fatalf("the endpoint is %+v, and the ports are %v", ep, service.Spec.Ports)
	}
	number := service.Spec.Ports[i].Port
	wantIn(t, chart["NetworkPolicy/kv"], fmt.Sprintf("{port: %d}", number))

	args, url := []string{"curl", "-fsS", "--noproxy", "*", "-u", "prometheus:scrape"}, "http://"+pod.ip
	if ep.Scheme == "https" {
		url = "https://" + ep.TLS.ServerName
		args = append(args, "--cacert", filepath.Join(e.root, "tls", ep.TLS.CA.Secret.Key), "--resolve", fmt.Sprintf("%s:%d:%s", ep.TLS.ServerName, number, pod.ip))
	}
	return output(t, inNetworkOf(e.pid, append(args, fmt.Sprintf("%s:%d/metrics", url, number))...))
}

func monitoringSource(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../cmd/packaging/chart/monitoring/" + name)
	proc.Must(t, err)
	return string(text)
}

func TestChartMonitoringIsOptional(t *testing.T) {
	t.Parallel()
	for name := range render(t, "replicas=3") {
		if kind, _, _ := strings.Cut(name, "/"); slices.Contains([]string{"ServiceMonitor", "PrometheusRule", "ConfigMap", "Secret"}, kind) {
			t.Errorf("%s is rendered by default", name)
		}
	}
}

func TestChartServiceMonitor(t *testing.T) {
	t.Parallel()
	const monitor = ",metrics.serviceMonitor."
	chart := render(t, "tls.secretName=certs"+monitor+"enabled=true"+monitor+"secretName=scraper"+monitor+"serverName=kv.example"+monitor+"labels.release=main")
	want := "{metrics https {{scraper username} {scraper password}} {{{certs ca.crt}} kv.example}}"
	if got := fmt.Sprint(chart.endpoint(t)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	wantIn(t, chart["ServiceMonitor/kv"], "release: main", `targetLabel: raftkv_cluster, replacement: "db/kv"`)
}

func TestServiceMonitorLacksAdministratorsPassword(t *testing.T) {
	t.Parallel()
	for _, secret := range []string{"", "raftkv-password"} {
		out, _ := exec.Command(tool(t, "helm"), "template", "kv", "../../cmd/packaging/chart",
			"--set", "metrics.serviceMonitor.enabled=true,metrics.serviceMonitor.secretName="+secret).CombinedOutput()
		wantIn(t, string(out), "secretName must name a secret of its own")
	}
}

func TestChartRules(t *testing.T) {
	t.Parallel()
	var rules struct{ Spec map[string]any }
	render(t, "metrics.prometheusRule.enabled=true,metrics.prometheusRule.without={RaftKVDiskSlow}").decode(t, "PrometheusRule/kv", &rules)
	text, err := yaml.Marshal(rules.Spec)
	proc.Must(t, err)
	path := filepath.Join(t.TempDir(), "rules.yaml")
	proc.Must(t, os.WriteFile(path, text, 0o600))
	output(t, exec.Command("../../.build/prometheus/usr/bin/promtool", "check", "rules", "--lint-fatal", path))

	source := monitoringSource(t, "raftkv-alerts.yaml")
	alerts := strings.Count(source, "alert: ") - 1
	for part, want := range map[string]int{
		"alert: ":                alerts,
		"namespace: db":          alerts,
		"record: ":               strings.Count(source, "record: "),
		`raftkv_cluster="db/kv"`: strings.Count(source, `raftkv_cluster!=""`) - 1,
		"RaftKVDiskSlow":         0,
	} {
		if got := strings.Count(string(text), part); got != want {
			t.Errorf("%q occurs %d times, want %d", part, got, want)
		}
	}
	out, _ := exec.Command(tool(t, "helm"), "template", "kv", released(t, "raftkv-*.tgz"),
		"--set", "metrics.prometheusRule.enabled=true,metrics.prometheusRule.without={Typo}").CombinedOutput()
	wantIn(t, string(out), "there is no alert Typo")
}

func TestChartDashboard(t *testing.T) {
	t.Parallel()
	var config struct {
		Metadata struct{ Labels map[string]string }
		Data     map[string]string
	}
	render(t, "metrics.dashboard.enabled=true").decode(t, "ConfigMap/kv-dashboard", &config)
	const name = "raftkv-dashboard.json"
	if config.Data[name] != monitoringSource(t, name) || config.Metadata.Labels["grafana_dashboard"] != "1" {
		t.Errorf("got %+v", config)
	}
}

func TestMonitoringFilesAreShipped(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	output(t, exec.Command("dpkg", "-x", released(t, "*_ARCH.deb"), root))
	for _, name := range []string{"raftkv-alerts.yaml", "raftkv-dashboard.json"} {
		for _, path := range []string{released(t, name), filepath.Join(root, "usr/share/raftkv", name)} {
			if got, err := os.ReadFile(path); string(got) != monitoringSource(t, name) {
				t.Errorf("%s differs from its source: %v", path, err)
			}
		}
	}
}
