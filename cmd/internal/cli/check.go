package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

// runCheck verifies the data directory of a stopped node and prints a report.
func runCheck(args []string, env environment) error {
	cfg, done, err := config.ParseCheck(args, env.stdout)
	if err != nil || done {
		return err
	}
	keys, err := cfg.LoadKeys()
	if err != nil {
		return err
	}
	r, err := offline.Check(cfg.DataDir, keys)
	if err != nil {
		return err
	}
	if cfg.Format == "json" {
		out := json.NewEncoder(env.stdout)
		out.SetIndent("", "  ")
		err = out.Encode(r)
	} else {
		err = printReport(env.stdout, r)
	}
	if err == nil && len(r.Findings) > 0 {
		err = errors.New("data directory check failed")
	}
	return err
}

// stateMeanings explains the stored names of a data directory's states, which scripts may rely on.
var stateMeanings = map[string]string{
	datadir.Uninitialized: "(the node has no data yet)",
	datadir.Bootstrapper:  "(the node has created its cluster)",
	datadir.Joiner:        "(the node is joining a cluster, or has joined one)",
	datadir.Left:          "(the node was removed from its cluster, or is retired)",
}

func printReport(out io.Writer, r *offline.Report) error {
	var b strings.Builder
	row := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-15s"+format+"\n", append([]any{name}, args...)...)
	}
	row("data dir", "%s", r.DataDir)
	row("node", "%s", r.NodeID)
	row("state", "%s", strings.TrimSpace(r.State+" "+stateMeanings[r.State]))
	row("cluster", "%s", r.ClusterID)
	row("term", "%d, last vote: %s in term %d", r.Term, orNone(r.Vote.Candidate), r.Vote.Term)
	row("log", "%s: %d entries are valid, from (term %d, index %d) to (term %d, index %d), %d bytes",
		orNone(string(r.Log.Store)), r.Log.Entries, r.Log.First.Term, r.Log.First.Index, r.Log.Last.Term, r.Log.Last.Index, r.Log.Bytes)
	for i, s := range r.Snapshots {
		state := "whole"
		switch {
		case !s.Intact:
			state = "DAMAGED"
		case s.Loaded:
			state += ", loads"
		case i == 0:
			state = "DOES NOT LOAD"
		}
		row("snapshot", "(term %d, index %d), %d bytes, %s", s.Term, s.Index, s.Bytes, state)
	}
	row("last", "(term %d, index %d)", r.Last().Term, r.Last().Index)
	if s := r.Crashes.Suspect; s.Index > 0 {
		row("died in", "(term %d, index %d), exits: %d, last cause: %s", s.Term, s.Index, s.Exits, s.Cause)
	}
	row("voters", "%s", orNone(strings.Join(r.Configuration.Voters, " ")))
	row("learners", "%s", orNone(strings.Join(r.Configuration.Learners, " ")))
	for _, id := range slices.Sorted(maps.Keys(r.Addresses)) {
		row("address", "%s %s", id, r.Addresses[id])
	}
	row("free space", "%d MB", r.FreeBytes>>20)
	for _, f := range r.Findings {
		row("FOUND", "%s", strings.ReplaceAll(f, "\n", "; "))
	}
	if len(r.Findings) == 0 {
		row("verdict", "sound")
	}
	_, err := io.WriteString(out, b.String())
	return err
}

func orNone(s string) string { return cmp.Or(s, "none") }
