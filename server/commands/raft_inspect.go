package commands

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/observe/inspect"
	"github.com/raftkv/raftkv/server/users"
)

// inspectFlags includes SkipSlowlog because these commands wait for other nodes, and the console
// polls them.
const inspectFlags = spec.Admin | spec.NoScript | spec.Stale | spec.Loading | spec.NoMulti | spec.SkipSlowlog

var declRaftDoctor = command{
	Command: spec.Command{
		Name: "RAFT.DOCTOR", Syntax: "[JSON]", Group: spec.RaftGroup, Flags: inspectFlags, Since: "7.4.0",
		Cost: "O(N*N), where N is the number of nodes", Tips: []string{"nondeterministic_output"},
		Summary: "Diagnoses the cluster: a verdict, and each problem with its cause and a next step. JSON adds every node's report. Works without a quorum.",
	},
	run: cmdRaftDoctor,
}

func cmdRaftDoctor(s caller, args [][]byte, w *resp.Writer) error {
	if len(args) > 2 || len(args) == 2 && !strings.EqualFold(string(args[1]), "JSON") {
		return resp.ErrSyntax
	}
	report := s.srv.Inspect.Diagnose()
	if s.UserTable().Standing() != users.Serving {
		report.Findings = report.Redacted()
	}
	if len(args) == 2 {
		return writeJSON(w, report)
	}
	w.Verbatim("txt", report.String())
	return nil
}

func declRaftInspect() command {
	sub := func(name, syntax, cost, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.RaftGroup, Flags: inspectFlags, Since: "7.4.0",
				Cost: cost, Summary: summary, Tips: []string{"nondeterministic_output"},
			},
			run: run,
		}
	}
	const perNode = "O(N), where N is the number of nodes"
	return command{
		Command: spec.Command{
			Name: "RAFT.INSPECT", Group: spec.RaftGroup, Since: "7.4.0", Cost: "Depends on the subcommand.",
			Summary: "A container for the data behind raftkv top and the web console. The replies are JSON.",
		},
		sub: []command{
			sub("BACKUPS", "", "O(N), where N is the number of files", "Lists the backups and the restorable periods in this node's backup store.", cmdInspectBackups),
			sub("BIGKEYS", "", "O(N) in the background, where N is the number of keys", "Lists the largest keys, from a throttled scan of this node's data.", cmdInspectBigKeys),
			sub("ENCRYPTION", "[max-age-milliseconds]", "O(N) in the background, where N is the number of files",
				"Lists what needs each encryption key on all nodes and in their backup stores, from scans no older than the given age. Used by raftkv keys.", cmdInspectEncryption),
			sub("EVENTS", "", perNode, "Lists recent elections, backups, destructive commands, and changes to members and users.", cmdInspectEvents),
			helpCommand("RAFT.INSPECT", spec.RaftGroup, spec.Loading|spec.Stale, "7.4.0"),
			sub("HISTORY", "[unix-time-milliseconds]", perNode, "Returns each node's load, latency and memory over the last hour, or since the given time.", cmdInspectHistory),
			sub("HOTKEYS", "", perNode, "Lists the keys that the clients of all nodes accessed most in the last few seconds.", cmdInspectHotKeys),
			sub("SLOW", "", perNode, "Returns each node's slowest recent requests by stage, and their causes.", cmdInspectSlow),
		},
	}
}

func cmdInspectBackups(s caller, _ [][]byte, w *resp.Writer) error {
	return writeJSON(w, inspect.Backups(s.Context(), s.srv.Schedule, s.srv.Archiver))
}

func cmdInspectBigKeys(s caller, _ [][]byte, w *resp.Writer) error {
	ctx, cancel := context.WithTimeout(s.Context(), statusTimeout)
	defer cancel()
	return writeJSON(w, s.srv.LargeKeys.Top(ctx))
}

func cmdInspectEncryption(s caller, args [][]byte, w *resp.Writer) (err error) {
	var maxAge uint64
	if len(args) > 3 {
		return resp.ErrSyntax
	}
	if len(args) == 3 {
		if maxAge, err = strconv.ParseUint(string(args[2]), 10, 32); err != nil {
			return resp.ErrNotInteger
		}
	}
	if s.srv.KeyUsage == nil {
		return resp.Error("ERR this server has no files")
	}
	return writeJSON(w, s.srv.KeyUsage.Report(s.Context(), time.Duration(maxAge)*time.Millisecond))
}

func cmdInspectEvents(s caller, _ [][]byte, w *resp.Writer) error {
	return writeJSON(w, s.srv.Inspect.Events(s.Context()))
}

func cmdInspectHistory(s caller, args [][]byte, w *resp.Writer) (err error) {
	var since int64
	if len(args) > 3 {
		return resp.ErrSyntax
	}
	if len(args) == 3 {
		if since, err = strconv.ParseInt(string(args[2]), 10, 64); err != nil {
			return resp.ErrNotInteger
		}
	}
	return writeJSON(w, s.srv.Inspect.History(s.Context(), since))
}

func cmdInspectHotKeys(s caller, _ [][]byte, w *resp.Writer) error {
	return writeJSON(w, s.srv.Inspect.HotKeys(s.Context()))
}

func cmdInspectSlow(s caller, _ [][]byte, w *resp.Writer) error {
	return writeJSON(w, s.srv.Inspect.Slow(s.Context()))
}

func writeJSON(w *resp.Writer, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	w.Bulk(text)
	return nil
}
