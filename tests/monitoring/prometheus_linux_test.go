//go:build integration

package monitoring

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// window replaces every range in the rules and the dashboard's rate interval.
const window = "10s"

// prometheus is a Prometheus server that evaluates the shipped rules with shortened durations.
type prometheus struct {
	proc.Process
	url, dir string

	mu   sync.Mutex
	jobs map[string]job // by cluster; guarded by mu
}

// A job is a scrape configuration, in Prometheus's own format.
type job map[string]any

// eventually is proc.Eventually at a pace that leaves the CPU to the nodes.
func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, what, func() error {
		err := check()
		if err != nil {
			time.Sleep(250 * time.Millisecond)
		}
		return err
	})
}

func tool(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs("../../.build/prometheus/usr/bin/" + name)
	proc.Must(t, err)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: run make deps", err)
	}
	return path
}

func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	cmd := exec.Command(tool(t, "promtool"), args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func startPrometheus(t *testing.T) *prometheus {
	t.Helper()
	addr := ports.Free(t)
	p := &prometheus{url: "http://" + addr, dir: t.TempDir(), jobs: map[string]job{}}
	p.Name, p.LogPath = "prometheus", filepath.Join(p.dir, "log")
	rules := regexp.MustCompile(`\bfor: \w+`).ReplaceAllString(readFile(t, rulesFile), "for: 1s")
	rules = regexp.MustCompile(`\[\d+[mhd]\]`).ReplaceAllString(rules, "["+window+"]")
	proc.Must(t, os.WriteFile(filepath.Join(p.dir, "rules.yaml"), []byte(rules), 0o600))
	p.writeConfig(t)
	cmd := exec.Command(tool(t, "prometheus"), "--config.file=config.yaml", "--storage.tsdb.path=data", "--web.listen-address="+addr, "--web.enable-lifecycle")
	cmd.Dir = p.dir
	proc.Must(t, p.Launch(cmd))
	t.Cleanup(func() {
		p.KillProcess()
		if t.Failed() {
			t.Logf("the end of Prometheus's log:\n%s", p.LogTail(10))
		}
	})
	eventually(t, "Prometheus is ready", func() error {
		_, err := p.query("up")
		return err
	})
	return p
}

func (p *prometheus) writeConfig(t *testing.T) {
	t.Helper()
	text, err := json.Marshal(map[string]any{ // JSON is YAML
		// The interval also limits how long a scrape may take, on a busy machine or with unresponsive members.
		"global":         map[string]string{"scrape_interval": "4s", "evaluation_interval": "1s"},
		"rule_files":     []string{"rules.yaml"},
		"scrape_configs": slices.Collect(maps.Values(p.jobs)),
	})
	proc.Must(t, err)
	proc.Must(t, os.WriteFile(filepath.Join(p.dir, "config.yaml"), text, 0o600))
}

// scrape sets the targets of a cluster. Prometheus takes up to 10 s to pick them up.
func (p *prometheus) scrape(t *testing.T, cluster string, options job, targets []string) {
	t.Helper()
	j := job{"job_name": cluster, "static_configs": []job{{"targets": targets, "labels": job{"raftkv_cluster": cluster}}}}
	maps.Copy(j, options)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.jobs[cluster] = j
	p.writeConfig(t)
	res, err := http.Post(p.url+"/-/reload", "", nil)
	proc.Must(t, err)
	res.Body.Close()
	if res.StatusCode != http.StatusOK {
		t.Fatalf("reloading Prometheus: %s", res.Status)
	}
}

// get decodes the result of an API call into data.
func (p *prometheus) get(path string, data any) error {
	res, err := http.Get(p.url + "/api/v1/" + path)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	reply := struct {
		Data  any
		Error string
	}{Data: data}
	if err := json.NewDecoder(res.Body).Decode(&reply); err != nil {
		return fmt.Errorf("%s: %w", res.Status, err)
	}
	if reply.Error != "" {
		return errors.New(reply.Error)
	}
	return nil
}

type sample struct {
	Metric map[string]string
	Value  [2]any // the time, and the value as a string
}

// query evaluates an expression and returns the samples that are numbers.
func (p *prometheus) query(expr string) ([]sample, error) {
	var data struct{ Result []sample }
	err := p.get("query?query="+url.QueryEscape(expr), &data)
	return slices.DeleteFunc(data.Result, func(s sample) bool { return s.Value[1] == "NaN" }), err
}

// hasData returns an error unless the expression returns data.
func (p *prometheus) hasData(expr string) error {
	samples, err := p.query(expr)
	if err == nil && len(samples) == 0 {
		return errors.New("no data for " + expr)
	}
	return err
}

func (p *prometheus) await(t *testing.T, expr string) {
	t.Helper()
	eventually(t, "a query returns data", func() error { return p.hasData(expr) })
}

type alert struct {
	Labels, Annotations map[string]string
	State               string // pending or firing
}

// alerts returns the active alerts of a cluster. It fails if any rule cannot be evaluated.
func (p *prometheus) alerts(cluster string) (active []alert, err error) {
	var data struct {
		Groups []struct {
			Rules []struct {
				Name, Health, LastError string
				Alerts                  []alert
			}
		}
	}
	if err := p.get("rules", &data); err != nil {
		return nil, err
	}
	for _, group := range data.Groups {
		for _, r := range group.Rules {
			if r.Health != "ok" {
				return nil, fmt.Errorf("the health of %s is %s: %s", r.Name, r.Health, r.LastError)
			}
			active = append(active, r.Alerts...)
		}
	}
	return slices.DeleteFunc(active, func(a alert) bool { return a.Labels["raftkv_cluster"] != cluster }), nil
}
