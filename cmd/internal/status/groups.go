package status

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// maxRanges is how many of a group's slot ranges its row shows.
const maxRanges = 2

// Groups returns a table of the groups, and a line for each move and each loss.
func Groups(groups []diagnosis.Group, columns int) []terminal.Line {
	t := terminal.Table{Columns: []terminal.Column{
		{Title: "GROUP"}, {Title: "STATUS"}, {Title: "LEADER", Optional: 2}, {Title: "UP", Right: true}, {Title: "SLOTS", Right: true},
		{Title: "KEYS", Right: true, Optional: 1}, {Title: "DATA", Right: true}, {Title: "ADDRESS", Optional: 3}, {Title: "RANGES", Optional: 4},
	}}
	text, none := terminal.Plain.Text, terminal.Dim.Text("-")
	var moves []terminal.Line
	for _, g := range groups {
		slots := humanize.Comma(int64(g.Slots))
		if g.Planned != g.Slots {
			slots += " -> " + humanize.Comma(int64(g.Planned))
		}
		leader, up, keys, data, address := none, none, none, none, none
		if g.Status != diagnosis.Unreachable {
			leader, up = text(g.Leader), text(fmt.Sprintf("%d/%d", len(g.Nodes)-len(g.Down()), len(g.Nodes)))
			keys, data = text(humanize.Comma(g.Keys)), text(Bytes(g.Bytes))
		}
		for _, n := range g.Nodes {
			if n.ID == g.Leader {
				address = terminal.Dim.Text(n.RESP)
			}
		}
		t.Add(terminal.Bold.Text(g.Name), groupStatus(&g), leader, up, text(slots), keys, data, address, terminal.Dim.Text(slotRanges(g.Ranges...)))
		for _, loss := range g.Losses {
			moves = append(moves, terminal.Wrap(nil, terminal.Yellow.Text("The recovery of "+g.Name+" "+loss+"."), columns)...)
		}
		if m := g.Move; m != nil {
			line := fmt.Sprintf("Moving slots %s from %s to %s: %s, %s of about %s sent.", slotRanges(m.Range), g.Name, m.Target, m.Phase, Bytes(m.Sent), Bytes(m.Bytes))
			moves = append(moves, terminal.Wrap(nil, terminal.Cyan.Text(line), columns)...)
		}
	}
	if s := (diagnosis.Sharding{Groups: groups}); !s.Balanced() {
		moves = append(moves, FinishedMoves(groups, columns)...)
	}
	return append(t.Lines(columns), moves...)
}

// FinishedMoves names the slots that the latest change has moved.
func FinishedMoves(groups []diagnosis.Group, columns int) (lines []terminal.Line) {
	for _, g := range groups {
		if g.Moved != "" {
			lines = append(lines, terminal.Wrap(nil, terminal.Plain.Text("Moved from "+g.Name+": slots "+g.Moved+"."), columns)...)
		}
	}
	return lines
}

func groupStatus(g *diagnosis.Group) terminal.Line {
	if g.Draining && g.Status == shard.Active {
		return terminal.Yellow.Text("draining")
	}
	styles := map[shard.Status]terminal.Style{shard.Active: terminal.Green, shard.Waiting: terminal.Yellow}
	return cmp.Or(styles[g.Status], terminal.Red).Text(string(g.Status))
}

func slotRanges(ranges ...[2]int) string {
	var words []string
	for _, r := range ranges[:min(len(ranges), maxRanges)] {
		words = append(words, shard.Range{First: r[0], Last: r[1]}.String())
	}
	if more := len(ranges) - maxRanges; more > 0 {
		words = append(words, fmt.Sprintf("+%d more", more))
	}
	return cmp.Or(strings.Join(words, " "), "-")
}
