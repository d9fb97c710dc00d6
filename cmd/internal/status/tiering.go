package status

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// tiering returns a table of the nodes with data tiering after an empty line, or nothing if there are none.
func tiering(r *admin.Report, columns int) []terminal.Line {
	t := &terminal.Table{Columns: []terminal.Column{
		{Title: "TIERING"}, {Title: "COLD", Right: true}, {Title: "CANNOT GO COLD", Right: true}, {Title: "DISK HOLDS", Right: true, Optional: 1},
		{Title: "FULL IN", Right: true}, {Title: "READS/S", Right: true, Optional: 2}, {Title: "MISSES", Right: true}, {Title: "READ P99", Right: true},
	}}
	found, text := false, terminal.Plain.Text
	for _, m := range r.Members {
		if m.Node == nil || m.Node.Tiering == nil {
			continue
		}
		n := m.Node.Tiering
		t.Add(terminal.Bold.Text(m.ID), text(Bytes(n.Cold)), text(Bytes(n.Pinned)), text(Bytes(n.Capacity)),
			Highlight(r, m.ID, diagnosis.DiskFull).Text(fullIn(n.FullIn)),
			text(humanize.Comma(int64(n.Reads))), text(fmt.Sprintf("%.0f%%", 100*n.MissRate)), text(Millis(n.ReadP99)))
		found = true
	}
	if !found {
		return nil
	}
	return append([]terminal.Line{nil}, t.Lines(columns)...)
}

// fullIn formats diagnosis.Tiering.FullIn.
func fullIn(seconds float64) string {
	switch hours := seconds / time.Hour.Seconds(); {
	case seconds == 0:
		return "-"
	case hours < 1.5:
		return fmt.Sprintf("%.0f min", max(60*hours, 1))
	case hours < 36:
		return fmt.Sprintf("%.0f hours", hours)
	case hours < 24*365:
		return fmt.Sprintf("%.0f days", hours/24)
	}
	return "over a year"
}
