package main

import (
	"strings"

	_ "github.com/raftkv/raftkv/cmd/internal/cli" // links every package that declares a metric
	"github.com/raftkv/raftkv/server/observe/metrics"
)

// metricList renders the reference of Prometheus metrics.
func metricList() (string, error) {
	var b strings.Builder
	for _, d := range metrics.Declared() {
		term := d.Name
		if len(d.Labels) > 0 {
			term += "{" + strings.Join(d.Labels, ",") + "}"
		}
		b.WriteString(wrap("- `"+term+"` ("+string(d.Kind)+"): "+d.Help, "  "))
	}
	return b.String(), nil
}
