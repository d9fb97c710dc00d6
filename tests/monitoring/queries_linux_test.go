//go:build integration

package monitoring

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// expand substitutes the dashboard's variables, as Grafana does.
func (c *cluster) expand(expr string) string {
	return strings.NewReplacer("$cluster", c.name, "$__rate_interval", window).Replace(expr)
}

// metrics returns a node's response to a scrape.
func (c *cluster) metrics(n *proc.Node) string {
	client, done := n.HTTPClient()
	defer done()
	url := n.URL("/metrics")
	if n.Password != "" {
		url = strings.Replace(url, "//", "//default:"+n.Password+"@", 1)
	}
	res, err := client.Get(url)
	proc.Must(c.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	proc.Must(c.t, err)
	if !strings.Contains(string(text), "raftkv_info") {
		c.t.Fatalf("GET /metrics: %s: %s", res.Status, text)
	}
	return string(text)
}

func (c *cluster) lintScrape() { promtool(c.t, c.metrics(c.Leader()), "check", "metrics") }

// awaitQuiet waits for several seconds in which all nodes were scraped and no alert was even pending, except
// the one that a busy machine causes.
func (c *cluster) awaitQuiet() {
	c.prometheus.await(c.t, c.expand(`min(sum_over_time(up{raftkv_cluster="$cluster"}[$__rate_interval])) >= 2
		unless on () count_over_time(ALERTS{raftkv_cluster="$cluster", alertname!="RaftKVDiskSlow"}[5s])`))
}

// checkDashboard checks that every query returns data for a healthy cluster with traffic. The list of
// findings is empty then, so showsVerdict checks it.
func (c *cluster) checkDashboard() {
	leader := c.Leader()
	for _, p := range readPanels(c.t) {
		for _, target := range p.Targets {
			if p.Title == "Findings" {
				continue
			}
			eventually(c.t, p.Title+": "+target.Expr, func() error {
				leader.MustDo("SET", "k", "v")
				leader.MustDo("GET", "k")
				_, _ = leader.Do("INCR", "k") // for the error rate
				return c.checkQuery(target.Expr, target.LegendFormat)
			})
		}
	}
	showsVerdict("0")(c)
}

// checkQuery returns an error unless the query has data with the labels of its legend, and each
// metric in it exists.
func (c *cluster) checkQuery(expr, legend string) error {
	samples, err := c.prometheus.query(c.expand(expr))
	if err != nil || len(samples) == 0 {
		return fmt.Errorf("%d samples, error %v", len(samples), err)
	}
	for _, m := range regexp.MustCompile(`{{(\w+)}}`).FindAllStringSubmatch(legend, -1) {
		if samples[0].Metric[m[1]] == "" && c.exports(m[1]) {
			return fmt.Errorf("%v lacks the label %s", samples[0].Metric, m[1])
		}
	}
	names, _ := selectors(expr)
	for _, name := range names {
		if err := c.prometheus.hasData("count(" + name + ")"); err != nil && c.exports(name) {
			return err
		}
	}
	return nil
}

// showsVerdict waits until the dashboard shows a verdict, from 0 for healthy to 2 for unavailable,
// and the codes of exactly these findings.
func showsVerdict(verdict string, codes ...string) func(*cluster) {
	return func(c *cluster) {
		exprs := map[string]string{}
		for _, p := range readPanels(c.t) {
			if len(p.Targets) > 0 {
				exprs[p.Title] = c.expand(p.Targets[0].Expr)
			}
		}
		expr := exprs["Verdict"] + " == " + verdict
		if verdict == "0" && c.diskMayBeSlow() {
			expr += " or " + exprs["Verdict"] + c.expand(` == 1 and on () raftkv_cluster_finding{raftkv_cluster="$cluster", code="disk-slow"}`)
		}
		c.prometheus.await(c.t, expr)
		eventually(c.t, fmt.Sprint("the findings are ", codes), func() error {
			samples, err := c.prometheus.query(exprs["Findings"])
			var got []string
			for _, s := range samples {
				if code := s.Metric["code"]; !(code == "disk-slow" && c.diskMayBeSlow()) && !(c.sharesDisk && strings.HasPrefix(code, "disk-")) {
					got = append(got, code)
				}
			}
			if err != nil || !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(codes))) {
				return fmt.Errorf("got %v, error %v", samples, err)
			}
			return nil
		})
	}
}
