//go:build integration

package monitoring

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A scenario starts a cluster and puts it through a series of steps.
type scenario struct {
	name    string
	nightly bool
	start   func(*testing.T) *cluster
	steps   []step
}

// A step is a fault or a repair, and all alerts that must be active afterwards. An alert is given
// as its name, followed by the group and the member if it has them.
type step struct {
	do   func(*cluster) // nil if the cluster starts with the fault
	want []string
}

// quiet is set by a test of the timing tier, while no other test runs.
var quiet bool

// diskMayBeSlow reports whether the machine can cause a slow disk. A node that is descheduled during a sync finds its
// disk slow, even if that is in memory.
func (c *cluster) diskMayBeSlow() bool { return !quiet || c.sharesDisk }

func TestAlerts(t *testing.T) {
	t.Parallel()
	runScenarios(t, startPrometheus(t), false)
}

// runScenarios runs a tier's scenarios at the same time, so that an alert that mixes up clusters
// fails. They mostly wait, which is why they bypass the limit of t.Parallel.
func runScenarios(t *testing.T, p *prometheus, nightly bool) {
	var wg sync.WaitGroup
	for _, s := range scenarios {
		if s.nightly == nightly {
			wg.Go(func() { t.Run(s.name, func(t *testing.T) { s.run(t, p) }) })
		}
	}
	wg.Wait()
}

func (s *scenario) run(t *testing.T, p *prometheus) {
	c := s.start(t)
	c.t, c.name, c.prometheus = t, s.name, p
	p.scrape(t, c.name, c.job, c.targets)
	p.await(t, fmt.Sprintf(`sum(up{raftkv_cluster=%q}) == %d`, c.name, len(c.targets)))
	for _, step := range s.steps {
		if step.do != nil {
			step.do(c)
		}
		c.awaitAlerts(step.want...)
	}
}

// awaitAlerts waits until exactly the given alerts fire, and no other alert is pending.
func (c *cluster) awaitAlerts(want ...string) {
	c.t.Helper()
	want = slices.Sorted(slices.Values(want))
	eventually(c.t, fmt.Sprintf("the alerts are %q", want), func() error {
		active, err := c.prometheus.alerts(c.name)
		if err != nil {
			return err
		}
		var got []string
		for _, a := range active {
			name, member := a.Labels["alertname"], a.Labels["member"]
			if summary := a.Annotations["summary"]; !strings.Contains(summary, c.name) || !strings.Contains(summary, member) || strings.Contains(summary, "<") {
				return fmt.Errorf("the summary of %v is %q", a.Labels, summary)
			}
			if c.victim != nil && member == c.victim.ID {
				member = "victim"
			}
			id := strings.Join(strings.Fields(name+" "+a.Labels["raftkv_group"]+" "+member), " ")
			if (name == "RaftKVDiskSlow" && c.diskMayBeSlow() || name == "RaftKVDiskAlmostFull" && c.sharesDisk) && !slices.Contains(want, id) {
				continue
			}
			got = append(got, strings.TrimSuffix(id+" "+a.State, " firing"))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
	c.t.Logf("firing: %q", want)
}

func TestEveryAlertHasAFault(t *testing.T) {
	fired := map[string]bool{}
	for _, s := range scenarios {
		for _, step := range s.steps {
			for _, want := range step.want {
				fired[strings.Fields(want)[0]] = true
			}
		}
	}
	for _, a := range readAlerts(t) {
		if !fired[a.Alert] {
			t.Errorf("no scenario fires %s", a.Alert)
		}
	}
}

func TestPromtoolAcceptsRulesAndExample(t *testing.T) {
	promtool(t, "", "check", "rules", "--lint-fatal", rulesFile)
	example := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(readFile(t, "../../cmd/docs/metrics.md"))
	if example == nil {
		t.Fatal("metrics.md has no example")
	}
	path := filepath.Join(t.TempDir(), "prometheus.yml")
	proc.Must(t, os.WriteFile(path, []byte(example[1]), 0o600))
	promtool(t, "", "check", "config", "--syntax-only", path)
}
