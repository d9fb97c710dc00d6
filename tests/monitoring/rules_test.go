// Package monitoring tests the shipped alert rules, the Grafana dashboard and the runbook. From the
// integration tier on, a real Prometheus scrapes real nodes and evaluates the rules.
package monitoring

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	rulesFile     = "../../cmd/packaging/chart/monitoring/raftkv-alerts.yaml"
	dashboardFile = "../../cmd/packaging/chart/monitoring/raftkv-dashboard.json"
	runbookURL    = "https://github.com/raftkv/raftkv/blob/main/cmd/docs/troubleshooting.md#"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// A rule is an alerting rule, or a recording rule if Alert is empty.
type rule struct {
	Alert, Expr         string
	Labels, Annotations map[string]string
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	proc.Must(t, err)
	return string(text)
}

func readRules(t *testing.T) (rules []rule) {
	t.Helper()
	var file struct{ Groups []struct{ Rules []rule } }
	proc.Must(t, yaml.Unmarshal([]byte(readFile(t, rulesFile)), &file))
	for _, group := range file.Groups {
		rules = append(rules, group.Rules...)
	}
	if len(rules) == 0 {
		t.Fatal("there are no rules")
	}
	return rules
}

func readAlerts(t *testing.T) []rule {
	t.Helper()
	return slices.DeleteFunc(readRules(t), func(r rule) bool { return r.Alert == "" })
}

// selector matches a metric's name and its matchers, if any. It also matches the labels raftkv_*.
var selector = regexp.MustCompile(`\b(up|(?:raftkv|process|go)_[\w:]+)\b(\{[^}]*\})?`)

// selectors returns the metric names in a PromQL expression, each with its matchers.
func selectors(expr string) (names, matchers []string) {
	for _, m := range selector.FindAllStringSubmatch(expr, -1) {
		if m[1] != "raftkv_cluster" && m[1] != "raftkv_group" {
			names, matchers = append(names, m[1]), append(matchers, m[2])
		}
	}
	return names, matchers
}

func wantScoped(t *testing.T, expr, matcher string) {
	t.Helper()
	names, matchers := selectors(expr)
	for i, name := range names {
		if !strings.Contains(matchers[i], matcher) {
			t.Errorf("%s lacks the matcher %s in %s", name, matcher, expr)
		}
	}
}

// wantHelp checks that raftkv help prints a line for a query.
func wantHelp(t *testing.T, binary, query, want string) {
	t.Helper()
	out, err := exec.Command(binary, "help", query).CombinedOutput()
	if err != nil || !slices.Contains(strings.Split(string(out), "\n"), want) {
		t.Errorf("raftkv help %s prints %q (%v), want the line %q", query, out, err, want)
	}
}

func TestRulesUseKnownCodesAndTheClusterMatcher(t *testing.T) {
	for _, r := range readRules(t) {
		wantScoped(t, r.Expr, `raftkv_cluster!=""`)
		for _, m := range regexp.MustCompile(`code=~?"(.*?)"`).FindAllStringSubmatch(r.Expr, -1) {
			for code := range strings.SplitSeq(m[1], "|") {
				if !slices.Contains(diagnosis.Codes, diagnosis.Code(code)) {
					t.Errorf("%s: no finding has the code %q", r.Alert, code)
				}
			}
		}
	}
}

// The next steps of findings refer to the manual by search, which a new heading can divert.
func TestHelpReferences(t *testing.T) {
	headings := map[string]string{
		"import":      "# Importing from Redis",
		"lost-quorum": "## Lost quorum",
		"poison":      "# Poison entries",
		"regions":     "# Regions",
		"renew":       "## Renew certificates and rotate the CA",
	}
	binary := proc.Build(t)
	sources, err := filepath.Glob("../../server/observe/diagnosis/*.go")
	proc.Must(t, err)
	for _, path := range sources {
		for _, m := range regexp.MustCompile(`raftkv help ([a-z-]+)`).FindAllStringSubmatch(readFile(t, path), -1) {
			wantHelp(t, binary, m[1], headings[m[1]])
		}
	}
}
