package top

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/raftkv/raftkv/cmd/internal/status"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/inspect"
	"github.com/raftkv/raftkv/server/observe/topkeys"
)

const (
	gutter = 4 // between two panels
	// minSplitWidth is the width from which two panels fit side by side.
	minSplitWidth = 72
	// minBarPanelWidth is the width from which a key list has bars.
	minBarPanelWidth = 44
	maxChartRows     = 8
	maxFindings      = 2
)

// screen is a terminal.View. Its receiver is a copy, so later updates do not affect it.
func (st state) screen(columns, rows int) []terminal.Line {
	footer := terminal.Dim.Text("q quit   " + status.Source(st.report))
	return terminal.WithFooter(st.render(columns, rows-1), footer, rows)
}

// render lays out the panels. The charts and the key lists shrink to fit the height.
func (st state) render(columns, rows int) []terminal.Line {
	head, nodes := st.header(), st.nodeTable().Lines(columns)
	width, stacked := (columns-gutter)/2, 1
	if columns < minSplitWidth {
		width, stacked = columns, 2
	}
	pair := func(left, right []terminal.Line) []terminal.Line {
		if stacked == 2 {
			return slices.Concat([]terminal.Line{nil}, left, []terminal.Line{nil}, right)
		}
		return append([]terminal.Line{nil}, terminal.Beside(left, right, width+gutter)...)
	}
	// Each panel has a blank line and a title. A chart also has an axis.
	free := (rows-len(head)-len(nodes)-1)/stacked - 2
	var charts []terminal.Line
	if chartRows := min((free-3)*2/5, maxChartRows); chartRows > 0 {
		charts, free = pair(st.charts(width, chartRows)), free-3-chartRows
	}
	lines := slices.Concat(head, charts, []terminal.Line{nil}, nodes)
	if free > 0 {
		lines = append(lines, pair(st.hotKeys(width, free), st.largeKeys(width, free))...)
	}
	for i := range lines {
		lines[i] = lines[i].Truncate(columns)
	}
	return lines
}

func (st state) header() []terminal.Line {
	lines := []terminal.Line{status.Headline(st.report, st.failure)}
	for i, f := range st.report.Findings {
		if i == maxFindings {
			return append(lines, terminal.Dim.Text(fmt.Sprintf("%d more in raftkv status", len(st.report.Findings)-i)))
		}
		lines = append(lines, terminal.Join(status.Label(f), terminal.Plain.Text("  "+f.Cause)))
	}
	return lines
}

func (st state) charts(width, rows int) (commands, latency []terminal.Line) {
	var rate, p99 float64
	for _, m := range st.report.Members {
		if m.Node != nil {
			rate, p99 = rate+m.Node.Load.Commands, max(p99, m.Node.Load.LatencyP99)
		}
	}
	span := terminal.Dim.Text(fmt.Sprint(time.Duration(width)*inspect.SampleInterval, " ago"))
	axis := spread(span, terminal.Dim.Text("now"), width)
	rates := series(st.history, st.report.Time, width, func(sum float64, s inspect.Sample) float64 { return sum + s.Commands })
	p99s := series(st.history, st.report.Time, width, func(worst float64, s inspect.Sample) float64 { return max(worst, s.LatencyP99) })
	commands = slices.Concat(
		[]terminal.Line{title("Commands", terminal.Cyan.Strong().Text(count(rate)+"/s"), "peak "+count(max(rate, slices.Max(rates)))+"/s", width)},
		chart(rates, rows, terminal.Cyan), []terminal.Line{axis})
	latency = slices.Concat(
		[]terminal.Line{title("Latency p99", terminal.Magenta.Strong().Text(status.Millis(p99)), "peak "+status.Millis(max(p99, slices.Max(p99s))), width)},
		chart(p99s, rows, terminal.Magenta), []terminal.Line{axis})
	return commands, latency
}

func (st state) nodeTable() *terminal.Table {
	t := &terminal.Table{Columns: []terminal.Column{
		{Title: "NODE"}, {Title: "ROLE"}, {Title: "CMDS/S", Right: true}, {Title: "P50", Right: true, Optional: 5}, {Title: "P99", Right: true},
		{Title: "ERRORS/S", Right: true, Optional: 2}, {Title: "DISK SYNC", Right: true, Optional: 1}, {Title: "CLIENTS", Right: true, Optional: 4},
		{Title: "KEYS", Right: true, Optional: 6}, {Title: "MEMORY", Right: true, Optional: 3}, {Title: "RESIDENT", Right: true, Optional: 7},
	}}
	text := terminal.Plain.Text
	for _, m := range st.report.Members {
		n := m.Node
		if n == nil {
			t.Add(terminal.Bold.Text(m.ID), status.Role(&m))
			continue
		}
		errorStyle := terminal.Plain
		if n.Load.Errors > 0 {
			errorStyle = terminal.Yellow
		}
		t.Add(terminal.Bold.Text(m.ID), status.Role(&m), text(count(n.Load.Commands)),
			text(status.Millis(n.Load.LatencyP50)), text(status.Millis(n.Load.LatencyP99)), errorStyle.Text(count(n.Load.Errors)),
			status.Highlight(st.report, m.ID, diagnosis.DiskSlow, diagnosis.DiskHung).Text(status.Millis(n.Disk.SyncP50)),
			status.Highlight(st.report, m.ID, diagnosis.MaxClients).Text(humanize.Comma(n.Clients.Connected)), text(humanize.Comma(n.Memory.Keys)),
			status.Highlight(st.report, m.ID, diagnosis.MemoryFull).Text(status.Memory(n.Memory)), text(status.Bytes(n.Memory.Resident)))
	}
	return t
}

func (st state) hotKeys(width, rows int) []terminal.Line {
	var list []keyRow
	for _, k := range st.hot.Keys[:min(len(st.hot.Keys), rows)] {
		list = append(list, keyRow{k.Key, k.Rate, count(k.Rate) + "/s", fmt.Sprintf("%.0f%%", 100*k.Rate/max(st.hot.Total, k.Rate, 1))})
	}
	head := title("Hottest keys", nil, "of "+count(st.hot.Total)+" accesses/s", width)
	if len(list) == 0 {
		return []terminal.Line{head, terminal.Dim.Text("No key stands out.")}
	}
	return append([]terminal.Line{head}, keyList(list, width, terminal.Yellow)...)
}

func (st state) largeKeys(width, rows int) []terminal.Line {
	var list []keyRow
	for _, k := range st.large.Keys[:min(len(st.large.Keys), rows)] {
		list = append(list, keyRow{k.Key, float64(k.Bytes), status.Bytes(k.Bytes), k.Type})
	}
	note := "of " + humanize.Comma(st.large.Scanned)
	if st.large.Finished.IsZero() {
		note += " scanned so far"
	}
	head := title("Largest keys", nil, note, width)
	if len(list) == 0 {
		return []terminal.Line{head, terminal.Dim.Text("No keys.")}
	}
	return append([]terminal.Line{head}, keyList(list, width, terminal.Blue)...)
}

type keyRow struct {
	key          topkeys.Key
	value        float64
	figure, note string
}

// keyList shows each key's name, note, figure and bar. The first row has the largest value.
func keyList(rows []keyRow, width int, style terminal.Style) (lines []terminal.Line) {
	var figureWidth int
	for _, r := range rows {
		figureWidth = max(figureWidth, len(r.figure))
	}
	for _, r := range rows {
		name := terminal.Plain.Text(r.key.Name)
		if r.key.DB != 0 {
			name = terminal.Join(terminal.Dim.Text(fmt.Sprintf("db%d ", r.key.DB)), name)
		}
		right := terminal.Join(terminal.Dim.Text(r.note), terminal.Plain.Text(fmt.Sprintf(" %*s", figureWidth, r.figure)))
		if width >= minBarPanelWidth {
			right = terminal.Join(right, terminal.Space(1), bar(r.value, rows[0].value, width/6, style))
		}
		lines = append(lines, terminal.Join(name.Pad(width-right.Width()-1), terminal.Space(1), right))
	}
	return lines
}

// title returns a panel's first line. The note is omitted if it does not fit.
func title(name string, figure terminal.Line, note string, width int) terminal.Line {
	return spread(terminal.Join(terminal.Bold.Text(name+"  "), figure), terminal.Dim.Text(note), width)
}

// spread aligns right with the end of a line of the given width, if it fits next to left.
func spread(left, right terminal.Line, width int) terminal.Line {
	if gap := width - left.Width() - right.Width(); gap > 0 {
		return terminal.Join(left, terminal.Space(gap), right)
	}
	return left
}

// count formats a rate, with a decimal only if it is small.
func count(rate float64) string {
	if rate > 0 && rate < 10 {
		return fmt.Sprintf("%.1f", max(rate, 0.1))
	}
	return humanize.Comma(int64(math.Round(rate)))
}
