package status

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

const (
	// maxTextWidth keeps paragraphs readable on a wide terminal.
	maxTextWidth = 100
	// maxVersionWidth fits a release's version, and the start of a development build's.
	maxVersionWidth = 16
)

func render(r *admin.Report, failure error, columns int) []terminal.Line {
	textWidth := min(columns, maxTextWidth)
	lines := slices.Concat(
		terminal.Wrap(nil, Headline(r, failure), textWidth),
		terminal.Wrap(nil, terminal.Dim.Text(Source(r)), textWidth),
		history(r.History, textWidth),
		[]terminal.Line{nil})
	if len(r.Groups) > 0 {
		lines = append(append(lines, Groups(r.Groups, columns)...), nil, terminal.Dim.Text("Nodes of group "+r.Group+":"))
	}
	lines = slices.Concat(lines, nodeTable(r).Lines(columns), tiering(r, columns), Findings(r.Findings, columns))
	if r.Limited {
		note := r.Reporter + " runs an older release, which reports only roles and lag. To check disks, memory and certificates too, ask an upgraded node."
		lines = append(append(lines, nil), terminal.Wrap(nil, terminal.Yellow.Text(note), textWidth)...)
	}
	return lines
}

// history describes the last branch of the cluster's history, if it has any.
func history(branches []diagnosis.Branch, width int) []terminal.Line {
	if len(branches) == 0 {
		return nil
	}
	b := branches[len(branches)-1]
	text := fmt.Sprintf("History %d, since raftkv %s at %s.", b.Number, b.Cause, b.Time.Local().Format(time.RFC3339))
	if b.Parent != "" {
		text += fmt.Sprintf(" It continues cluster %s from index %d.", b.Parent, b.Index)
	}
	return terminal.Wrap(nil, terminal.Dim.Text(text), width)
}

// Findings returns a paragraph for each finding, each after an empty line.
func Findings(findings []diagnosis.Finding, columns int) (lines []terminal.Line) {
	paragraph := func(prefix, text terminal.Line) {
		lines = append(lines, terminal.Wrap(prefix, text, min(columns, maxTextWidth))...)
	}
	for _, f := range findings {
		lines = append(lines, nil, Label(f))
		paragraph(terminal.Space(2), terminal.Plain.Text(f.Cause))
		if f.Key != "" {
			paragraph(terminal.Dim.Text("  Key:  "), terminal.Bold.Text(f.Key))
		}
		paragraph(terminal.Dim.Text("  Next: "), terminal.Plain.Text(f.Next))
	}
	return lines
}

// Headline returns the verdict as one line. If failure is not nil, r is outdated, and the line
// describes the failure instead.
func Headline(r *admin.Report, failure error) terminal.Line {
	if failure != nil {
		return terminal.Join(terminal.Red.Strong().Text("UNKNOWN"), terminal.Plain.Text(": "+failure.Error()+"; this is the last known state"))
	}
	style := map[diagnosis.Verdict]terminal.Style{diagnosis.Healthy: terminal.Green, diagnosis.Unavailable: terminal.Red}[r.Verdict]
	verdict := string(r.Verdict)
	return terminal.Join(cmp.Or(style, terminal.Yellow).Strong().Text(strings.ToUpper(verdict)), terminal.Plain.Text(strings.TrimPrefix(r.Summary(), verdict)))
}

// Source names the leader, and the origin and time of the report.
func Source(r *admin.Report) string {
	leader := "No leader"
	if r.Leader != "" {
		leader = "Leader " + r.Leader
	}
	if r.Group != "" {
		leader += " in group " + r.Group
	}
	return fmt.Sprintf("%s, term %d. Reported by %s at %s.", leader, r.Term, r.Reporter, r.Time.Local().Format(time.TimeOnly+"Z07:00"))
}

// Label returns a finding's severity and code.
func Label(f diagnosis.Finding) terminal.Line {
	return terminal.Join(severityStyle(f.Severity).Strong().Text(strings.ToUpper(string(f.Severity))), terminal.Bold.Text(" "+string(f.Code)))
}

func severityStyle(s diagnosis.Severity) terminal.Style {
	return cmp.Or(map[diagnosis.Severity]terminal.Style{diagnosis.Critical: terminal.Red, diagnosis.Notice: terminal.Cyan}[s], terminal.Yellow)
}

// Role returns a member's role, colored by what it means for the cluster.
func Role(m *diagnosis.Member) terminal.Line {
	styles := map[api.Role]terminal.Style{
		api.Leader: terminal.Green, api.Candidate: terminal.Yellow, api.Down: terminal.Red, api.Diverged: terminal.Red, api.Removed: terminal.Red, api.Retired: terminal.Red,
	}
	return styles[api.Role(m.Role)].Text(m.Role)
}

// Highlight returns the style for a figure of the member id: that of the most severe finding about
// the member with one of the given codes.
func Highlight(r *admin.Report, id string, codes ...diagnosis.Code) terminal.Style {
	for _, f := range r.Findings {
		if slices.Contains(codes, f.Code) && (len(f.Nodes) == 0 || slices.Contains(f.Nodes, id)) {
			return severityStyle(f.Severity).Strong()
		}
	}
	return terminal.Plain
}

func nodeTable(r *admin.Report) *terminal.Table {
	t := &terminal.Table{Columns: []terminal.Column{
		{Title: "NODE"}, {Title: "ROLE"}, {Title: "VERSION", Optional: 4}, {Title: "LAG", Right: true},
		{Title: "DISK SYNC", Right: true}, {Title: "DISK FREE", Right: true, Optional: 2}, {Title: "MEMORY", Right: true, Optional: 1},
		{Title: "CLIENTS", Right: true, Optional: 3}, {Title: "ADDRESS", Optional: 5},
	}}
	encrypts := r.GroupHealth().Encrypts
	if encrypts {
		t.Columns = append(t.Columns, terminal.Column{Title: "KEY"})
	}
	searches := slices.ContainsFunc(r.Members, func(m diagnosis.Member) bool { return m.Node != nil && m.Node.Search != nil })
	if searches {
		t.Columns = append(t.Columns, terminal.Column{Title: "SEARCH", Right: true})
	}
	const pointColumn = 4
	hasLearners := slices.ContainsFunc(r.Members, func(m diagnosis.Member) bool { return m.Learner })
	if hasLearners {
		t.Columns = slices.Insert(t.Columns, pointColumn, terminal.Column{Title: "RECOVERY POINT", Right: true})
	}
	for _, m := range r.Members {
		figure := func(text string, codes ...diagnosis.Code) terminal.Line {
			return Highlight(r, m.ID, codes...).Text(text)
		}
		none := terminal.Dim.Text("-")
		version, lag, sync, free, memory, clients := none, none, none, none, none, none
		if m.Up && m.Error == "" && r.Leader != "" {
			lag = figure(humanize.Comma(int64(m.Lag)), diagnosis.Lagging)
		}
		if n := m.Node; n != nil {
			version = terminal.Plain.Text(n.Version).Truncate(maxVersionWidth)
			sync = figure(Millis(n.Disk.SyncP50), diagnosis.DiskSlow, diagnosis.DiskHung)
			memory = figure(Memory(n.Memory), diagnosis.MemoryFull)
			clients = figure(humanize.Comma(n.Clients.Connected), diagnosis.MaxClients)
			if n.Disk.Total > 0 {
				free = figure(Bytes(n.Disk.Free), diagnosis.DiskFull)
			}
		} else if m.Up && m.Error == "" && (!r.Limited || m.ID == r.Reporter) {
			version = terminal.Dim.Text("older")
		}
		row := []terminal.Line{terminal.Bold.Text(m.ID), Role(&m), version, lag, sync, free, memory, clients, terminal.Dim.Text(m.RESP)}
		if encrypts {
			row = append(row, encryptionKey(m.Node))
		}
		if searches {
			row = append(row, figure(searchIndexes(m.Node), diagnosis.SearchIndex))
		}
		if hasLearners {
			row = slices.Insert(row, pointColumn, recoveryPoint(r, &m))
		}
		t.Add(row...)
	}
	return t
}

// searchIndexes returns the state of a node's search indexes, or their size if all are ready. n may be nil.
func searchIndexes(n *diagnosis.Node) string {
	switch {
	case n == nil || n.Search == nil:
		return "-"
	case n.Search.Failed > 0:
		return fmt.Sprint(n.Search.Failed, " failed")
	case n.Search.Building > 0:
		return fmt.Sprintf("%.0f%% built", 100*n.Search.Progress)
	}
	return Bytes(n.Search.Bytes)
}

// encryptionKey returns the start of the ID of the key with which n encrypts. n may be nil.
func encryptionKey(n *diagnosis.Node) terminal.Line {
	const shown = 8
	switch {
	case n == nil:
		return terminal.Dim.Text("-")
	case n.EncryptionKey == "":
		return terminal.Yellow.Strong().Text("none")
	}
	return terminal.Plain.Text(n.EncryptionKey[:min(len(n.EncryptionKey), shown)])
}
func recoveryPoint(r *admin.Report, m *diagnosis.Member) terminal.Line {
	style := Highlight(r, m.ID, diagnosis.RecoveryPoint)
	switch {
	case !m.Learner:
		return terminal.Dim.Text("-")
	case m.RecoveryPoint == nil:
		return style.Text("unknown")
	}
	return style.Text(fmt.Sprintf("%.2f s", math.Ceil(*m.RecoveryPoint*100)/100))
}

// Memory formats the size of the data and, if there is a limit, its share of the limit.
func Memory(m diagnosis.Memory) string {
	if m.Max <= 0 {
		return Bytes(m.Data)
	}
	return fmt.Sprintf("%s (%.0f%%)", Bytes(m.Data), 100*float64(m.Data)/float64(m.Max))
}

// Bytes formats a size.
func Bytes(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

// Millis formats a latency in milliseconds, where 0 means unknown.
func Millis(ms float64) string {
	switch {
	case ms <= 0:
		return "-"
	case ms < 1:
		return fmt.Sprintf("%.2f ms", max(ms, 0.01))
	case ms < 10:
		return fmt.Sprintf("%.1f ms", ms)
	case ms < 1000:
		return fmt.Sprintf("%.0f ms", ms)
	}
	return fmt.Sprintf("%.1f s", ms/1000)
}
