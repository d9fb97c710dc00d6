package commands

import (
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/session"
)

// levelCommands returns the commands that select a read consistency level.

func levelCommands() []command { return []command{declRaftLevel, declRaftRead} }

var declRaftLevel = command{
	Command: spec.Command{
		Name: "RAFT.LEVEL", Syntax: "[LINEARIZABLE | BOUNDED milliseconds | LOCAL]", Group: spec.Connection,
		Flags: spec.NoScript | spec.NoMulti | spec.Loading | spec.Stale | spec.Fast, Since: "7.2.0", Cost: "O(1)",
		Summary: "Sets this connection's read consistency level, or returns the level and the staleness of the last read.",
	},
	run: cmdRaftLevel,
}

func cmdRaftLevel(s caller, args [][]byte, w *resp.Writer) error {
	if len(args) == 1 {
		level, last := s.Level(), s.LastReading()
		w.Map(4)
		w.BulkString("level")
		w.BulkString(level.Kind.String())
		w.BulkString("bound_ms")
		w.Int(level.Bound.Milliseconds())
		w.BulkString("last_read_level")
		w.BulkString(last.Kind.String())
		w.BulkString("last_read_age_ms")
		w.Int(last.Milliseconds())
		return nil
	}
	level, rest, err := parseLevel(args[1:])
	if err != nil {
		return err
	}
	if len(rest) > 0 {
		return resp.ErrSyntax
	}
	s.SetLevel(level)
	w.OK()
	return nil
}

var declRaftRead = command{
	Command: spec.Command{
		Name: "RAFT.READ", Syntax: "<LINEARIZABLE | BOUNDED milliseconds | LOCAL> command [arg [arg ...]]", Group: spec.Connection,
		Flags: spec.NoScript | spec.NoMulti | spec.SkipMonitor | spec.SkipSlowlog | spec.Stale, Since: "7.2.0", Cost: "That of the command",
		Summary: "Runs one read command at the given consistency level.",
	},
	Ordering: session.Ordering{Deferred: true},
	run:      cmdRaftRead,
}

func cmdRaftRead(s caller, args [][]byte, _ *resp.Writer) error {
	level, rest, err := parseLevel(args[1:])
	if err != nil {
		return err
	}
	if len(rest) == 0 {
		return resp.WrongArity("raft.read")
	}
	return s.ReadAt(level, rest)
}

// parseLevel parses the consistency level at the start of args.
func parseLevel(args [][]byte) (l api.Level, rest [][]byte, err error) {
	switch word := string(args[0]); {
	case strings.EqualFold(word, "linearizable"):
		return l, args[1:], nil
	case strings.EqualFold(word, "local"):
		return api.Level{Kind: api.Unbounded}, args[1:], nil
	case !strings.EqualFold(word, "bounded") || len(args) < 2:
		return l, nil, resp.ErrSyntax
	}
	ms, ok := decimal.ParseInt(args[1])
	switch {
	case !ok:
		return l, nil, resp.ErrNotInteger
	case ms < 0:
		return l, nil, errNotPositive
	}
	return api.Level{Kind: api.Bounded, Bound: block.Timeout(ms)}, args[2:], nil
}
