//go:build nightly

package packaging

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// fakeKubernetes serves the StatefulSet db/kv with the given follower-mode, or none, and returns a kubeconfig file.
func fakeKubernetes(t *testing.T, mode string) string {
	replies := map[string]string{"/version": `{"major": "1", "minor": "33", "gitVersion": "v1.33.0"}`, "/api": `{"versions": ["v1"]}`}
	var groups []string
	for path, r := range map[string]struct{ name, kind string }{
		"/api/v1": {"services", "Service"}, "/apis/apps/v1": {"statefulsets", "StatefulSet"},
		"/apis/policy/v1": {"poddisruptionbudgets", "PodDisruptionBudget"}, "/apis/networking.k8s.io/v1": {"networkpolicies", "NetworkPolicy"},
	} {
		_, version, _ := strings.Cut(path[1:], "/")
		replies[path] = fmt.Sprintf(`{"groupVersion": %q, "resources": [{"name": %q, "kind": %q, "namespaced": true}]}`, version, r.name, r.kind)
		if group, ok := strings.CutSuffix(version, "/v1"); ok {
			groups = append(groups, fmt.Sprintf(`{"name": %q, "versions": [{"groupVersion": %q, "version": "v1"}]}`, group, version))
		}
	}
	replies["/apis"] = `{"groups": [` + strings.Join(groups, ",") + `]}`
	if mode != "" {
		replies["/apis/apps/v1/namespaces/db/statefulsets/kv"] = `{"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": {"template": {"spec": ` +
			`{"containers": [{"env": [{"name": "POD_NAME"}, {"name": "RAFTKV_FOLLOWER_MODE", "value": "` + mode + `"}]}]}}}}`
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if replies[r.URL.Path] == "" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, replies[r.URL.Path])
	}))
	t.Cleanup(server.Close)
	config := filepath.Join(t.TempDir(), "kubeconfig")
	proc.Must(t, os.WriteFile(config, fmt.Appendf(nil,
		"current-context: c\ncontexts: [{name: c, context: {cluster: c}}]\nclusters: [{name: c, cluster: {server: %q}}]\n", server.URL), 0o600))
	return config
}

func TestChartKeepsItsClients(t *testing.T) {
	t.Parallel()
	const sharded = "groups=3,settings.cross-slot=refuse"
	for _, tt := range []struct{ running, values, want string }{
		{"forward", sharded, "forward"},
		{"redirect", sharded, "redirect"},
		{"", sharded, "redirect"},
		{"", sharded + ",clients=plain", "forward"},
		{"", "groups=3,settings.cross-slot=split", "forward"},
		{"redirect", sharded + ",clients=plain", "forward"},
		{"forward", sharded + ",clients=cluster", "redirect"},
		{"forward", sharded + ",settings.follower-mode=redirect", "redirect"},
		{"", "groups=1", "forward"},
		{"", "groups=1,clients=cluster", "redirect"},
	} {
		text := output(t, exec.Command(tool(t, "helm"), "template", "kv", released(t, "raftkv-*.tgz"), "-n", "db", "--set", tt.values,
			"--is-upgrade", "--dry-run=server", "--disable-openapi-validation", "--kubeconfig", fakeKubernetes(t, tt.running)))
		text = strings.Join(strings.Fields(text), " ")
		got, groups := strings.Count(text, `RAFTKV_FOLLOWER_MODE value: "`+tt.want+`"`), strings.Count(text, "kind: StatefulSet")
		if got != groups || groups == 0 {
			t.Errorf("%s on pods that %q: %d of %d groups %s", tt.values, tt.running, got, groups, tt.want)
		}
	}
}
