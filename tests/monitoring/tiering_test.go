package monitoring

import (
	"slices"
	"strings"
	"testing"
)

const tieringRow = "Data tiering"

// Only a node with tiering exports these metrics, so they are compared with the manual's generated list.
func TestTieringPanelsUseKnownMetrics(t *testing.T) {
	manual, rows := readFile(t, "../../cmd/docs/metrics.md"), readPanels(t)
	for _, p := range rows[slices.IndexFunc(rows, func(p panel) bool { return p.Title == tieringRow })].Panels {
		for _, target := range p.Targets {
			names, _ := selectors(target.Expr)
			for _, name := range names {
				if !strings.Contains(manual, strings.TrimSuffix(strings.TrimPrefix(name, "raftkv_"), "_bucket")) {
					t.Errorf("%s: there is no metric %s", p.Title, name)
				}
			}
		}
	}
}
