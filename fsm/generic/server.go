package generic

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// serverCommands returns the commands of Redis's server group that operate on keys.
func serverCommands() []command.Command {
	return []command.Command{declDBSize, declFlushAll, declFlushDB, declMemory, declSwapDB}
}

var declDBSize = command.Command{
	Command: spec.Command{
		Name: "DBSIZE", Differs: true, Group: spec.Server, Flags: spec.Fast, Categories: spec.CatKeyspace,
		Reach: spec.CountsKeys,
		Tips:  []string{"request_policy:all_shards", "response_policy:agg_sum"},
		Since: "1.0.0", Cost: "O(log N) with N the number of keys that expire",
		Summary: "Counts the keys of the database.",
	},
	Read: func(v *keyspace.View, _ command.Args, w *resp.Writer) error {
		w.Int(int64(v.Len()))
		return nil
	},
}

var declFlushAll = command.Command{
	Command: spec.Command{
		Name: "FLUSHALL", Syntax: "[ASYNC | SYNC]", Reach: spec.FlushesKeys,
		Group: spec.Server, Categories: spec.CatKeyspace | spec.CatDangerous,
		Tips:  []string{"request_policy:all_shards", "response_policy:all_succeeded"},
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Deletes all keys of all databases.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		if err := checkFlushMode(args); err != nil {
			return err
		}
		t.FlushAll()
		w.OK()
		return nil
	},
	Effects: command.AsVerbatim,
}

var declFlushDB = command.Command{
	Command: spec.Command{
		Name: "FLUSHDB", Syntax: "[ASYNC | SYNC]", Reach: spec.FlushesKeys,
		Group: spec.Server, Categories: spec.CatKeyspace | spec.CatDangerous,
		Tips:  []string{"request_policy:all_shards", "response_policy:all_succeeded"},
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Deletes all keys of the database.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		if err := checkFlushMode(args); err != nil {
			return err
		}
		t.FlushDB()
		w.OK()
		return nil
	},
	Effects: command.AsVerbatim,
}

// checkFlushMode accepts ASYNC and SYNC, which are equivalent here: keys disappear immediately and
// their memory is freed in the background.
func checkFlushMode(args command.Args) error {
	if len(args) == 1 || len(args) == 2 && (command.Is(args[1], "ASYNC") || command.Is(args[1], "SYNC")) {
		return nil
	}
	return resp.ErrSyntax
}

var declMemory = command.Command{
	Command: spec.Command{
		Name: "MEMORY", Group: spec.Server,
		Since: "4.0.0", Cost: "Depends on the subcommand.",
		Summary: "Reports memory usage.",
	},
	Sub: []command.Command{declMemoryHelp, declMemoryUsage},
}

var declMemoryHelp = command.HelpSubcommand(spec.Server, "4.0.0")

var declMemoryUsage = command.Command{
	Command: spec.Command{
		Name: "USAGE", Syntax: "key [SAMPLES count]",
		Group: spec.Server, Keys: []spec.KeySpec{spec.KeyAt(2, spec.RO)},
		Since: "4.0.0", Cost: "O(1)",
		Summary: "Estimates how much memory a key and its value take.",
	},
	Read: cmdMemoryUsage,
}

// cmdMemoryUsage accepts but ignores SAMPLES, because sizes are tracked on every write.
func cmdMemoryUsage(v *keyspace.View, args command.Args, w *resp.Writer) error {
	for i := 3; i < len(args); i += 2 {
		if !command.Is(args[i], "SAMPLES") || i+1 == len(args) {
			return resp.ErrSyntax
		}
		n, err := command.ParseInt(args[i+1])
		if err != nil {
			return err
		}
		if n < 0 {
			return resp.ErrSyntax
		}
	}
	if e, ok := v.Peek(args[2]); ok {
		w.Int(int64(e.Size()))
	} else {
		w.Null()
	}
	return nil
}

var declSwapDB = command.Command{
	Command: spec.Command{
		Name: "SWAPDB", Syntax: "index1 index2",
		Group: spec.Server, Flags: spec.Fast, Categories: spec.CatKeyspace | spec.CatDangerous,
		Since: "4.0.0", Cost: "O(1)",
		Summary: "Swaps the contents of two databases.",
	},
	Write:   cmdSwapDB,
	Effects: command.AsVerbatim,
}

func cmdSwapDB(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	a, okA := decimal.ParseInt(args[1])
	if !okA || a < math.MinInt32 || a > math.MaxInt32 {
		return resp.ErrSwapFirst
	}
	b, okB := decimal.ParseInt(args[2])
	if !okB || b < math.MinInt32 || b > math.MaxInt32 {
		return resp.ErrSwapSecond
	}
	if !t.HasDB(int(a)) || !t.HasDB(int(b)) {
		return resp.ErrDBRange
	}
	t.SwapDB(int(a), int(b))
	w.OK()
	return nil
}
