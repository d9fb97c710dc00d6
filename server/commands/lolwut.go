package commands

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

func lolwutCommands() []command { return []command{declLolwut} }

var declLolwut = command{
	Command: spec.Command{
		Name: "LOLWUT", Syntax: "[VERSION version]", Arity: -1, Kind: spec.Read, Group: spec.Server, Flags: spec.Fast, Since: "5.0.0", Cost: "O(1)",
		Summary: "Draws the raft that your data is on, and prints the version.",
	},
	run: cmdLolwut, Ordering: early,
}

// cmdLolwut draws a picture for VERSION 1, the default. As in Redis, other versions print only the
// server version, and extra arguments are ignored.
func cmdLolwut(s caller, args [][]byte, w *resp.Writer) error {
	drawing := int64(1)
	if len(args) > 2 && spec.Upper(args[1]) == "VERSION" {
		n, ok := decimal.ParseInt(args[2])
		if !ok {
			return resp.ErrNotInteger
		}
		drawing = n
	}
	var b strings.Builder
	if drawing == 1 {
		drawRaft(&b, s.shared.Replicator.Members())
	}
	fmt.Fprintf(&b, "Redis ver. %s\n", s.redisVersion())
	w.Verbatim("txt", b.String())
	return nil
}

// drawRaft draws a wooden raft with one log per member, hollow if the member is down. The leader's
// log carries a flag.
func drawRaft(b *strings.Builder, members []api.MemberStatus) {
	lines := []struct{ leader, alive, gone string }{
		{"  |>  ", "      ", "      "},
		{"  |   ", "      ", "      "},
		{" (@@@)", " (@@@)", " (   )"},
		{"~~^~~~", "~~~~^~", "~-~~~~"},
	}
	for _, line := range lines {
		text := ""
		for _, m := range members {
			switch {
			case m.Role == api.Leader:
				text += line.leader
			case m.Alive:
				text += line.alive
			default:
				text += line.gone
			}
		}
		b.WriteString(strings.TrimRight(text, " ") + "\n")
	}
	b.WriteString("\n")
}
