package generic

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func scriptingCommands() []command.Command {
	return []command.Command{declEval, declEvalRO, declEvalSHA, declEvalSHARO, declScript}
}

// scriptKeys returns the key spec of a script call: numkeys, then the keys.
func scriptKeys(f spec.KeyFlags, notes string) []spec.KeySpec {
	return []spec.KeySpec{{Flags: f, Notes: notes, Index: 2, KeyCount: true, FirstKey: 1, Step: 1}}
}

// Redis's key spec notes for EVAL and EVAL_RO.
const (
	evalKeyNotes   = "We cannot tell how the keys will be used so we assume the worst, RW and UPDATE"
	evalROKeyNotes = "We cannot tell how the keys will be used so we assume the worst, RO and ACCESS"
)

const scriptFlags = spec.NoScript | spec.Stale | spec.SkipMonitor | spec.NoMandatoryKeys

var declEval = command.Command{
	Command: spec.Command{
		Name: "EVAL", Syntax: "script numkeys [key [key ...]] [arg [arg ...]]", Runs: spec.BySource,
		Group: spec.Scripting, Keys: scriptKeys(spec.RW|spec.Access|spec.Update, evalKeyNotes), Flags: scriptFlags, Unmarked: true,
		Since: "2.6.0", Cost: "Depends on the script.",
		Summary: "Runs a Lua script atomically.",
	},
	From:      feature.Blocking,
	Script:    evalHandler((*script.Context).Eval, 0),
	FlipsKind: func(c script.Registry, args command.Args) bool { return c.FindText(args[1]).OnlyReads() },
}

var declEvalRO = command.Command{
	Command: spec.Command{
		Name: "EVAL_RO", Syntax: "script numkeys [key [key ...]] [arg [arg ...]]", Runs: spec.BySource,
		Group: spec.Scripting, Keys: scriptKeys(spec.RO|spec.Access, evalROKeyNotes), Flags: scriptFlags,
		Since: "7.0.0", Cost: "Depends on the script.",
		Summary: "Runs a read-only Lua script.",
	},
	From: feature.Blocking, Reads: true,
	Script:    evalHandler((*script.Context).Eval, script.NoWrites),
	FlipsKind: func(c script.Registry, args command.Args) bool { return c.FindText(args[1]) == nil },
}

var declEvalSHA = command.Command{
	Command: spec.Command{
		Name: "EVALSHA", Syntax: "sha1 numkeys [key [key ...]] [arg [arg ...]]", Runs: spec.BySHA,
		Group: spec.Scripting, Keys: scriptKeys(spec.RW|spec.Access|spec.Update, ""), Flags: scriptFlags, Unmarked: true,
		Since: "2.6.0", Cost: "Depends on the script.",
		Summary: "Runs a cached script by its SHA-1 digest.",
	},
	From:      feature.Blocking,
	Script:    evalSHAHandler(0),
	FlipsKind: func(c script.Registry, args command.Args) bool { return c.Find(args[1]).OnlyReads() },
}

var declEvalSHARO = command.Command{
	Command: spec.Command{
		Name: "EVALSHA_RO", Syntax: "sha1 numkeys [key [key ...]] [arg [arg ...]]", Runs: spec.BySHA,
		Group: spec.Scripting, Keys: scriptKeys(spec.RO|spec.Access, ""), Flags: scriptFlags,
		Since: "7.0.0", Cost: "Depends on the script.",
		Summary: "Runs a cached read-only script by its SHA-1 digest.",
	},
	From: feature.Blocking, Reads: true,
	Script: evalSHAHandler(script.NoWrites),
}

// evalSHAHandler returns the handler of EVALSHA or EVALSHA_RO. Like Redis, it checks the digest
// length before numkeys.
func evalSHAHandler(f script.Flags) func(*script.Context, command.Args, *resp.Writer) error {
	run := evalHandler((*script.Context).EvalSHA, f)
	return func(c *script.Context, args command.Args, w *resp.Writer) error {
		if len(args[1]) != script.NameLen {
			return script.ErrNoScript
		}
		return run(c, args, w)
	}
}

// evalHandler returns a handler that parses "script numkeys key... arg..." and calls run.
func evalHandler(run func(*script.Context, script.Call, *resp.Writer) error, f script.Flags) func(*script.Context, command.Args, *resp.Writer) error {
	return func(c *script.Context, args command.Args, w *resp.Writer) error {
		n, err := command.ParseInt(args[2])
		switch {
		case err != nil:
			return err
		case n > int64(len(args)-3):
			return resp.ErrTooManyKeys
		case n < 0:
			return resp.Error("ERR Number of keys can't be negative")
		}
		return run(c, script.Call{Script: args[1], Flags: f, Keys: args[3 : 3+n], Args: args[3+n:]}, w)
	}
}

var declScript = command.Command{
	Command: spec.Command{
		Name: "SCRIPT", Group: spec.Scripting,
		Since: "2.6.0", Cost: "Depends on the subcommand.",
		Summary: "Manages the script cache.",
	},
	From: feature.Blocking,
	Sub:  []command.Command{declScriptDebug, declScriptExists, declScriptFlush, declScriptHelp, declScriptKill, declScriptLoad, declScriptShow},
}

var declScriptDebug = command.Command{
	Command: spec.Command{
		Name: "DEBUG", Syntax: "<YES | SYNC | NO>",
		Group: spec.Scripting, Flags: spec.NoScript,
		Since: "3.2.0", Cost: "O(1)",
		Summary: "Says that there is no debugger.",
	},
	Plain: func(args command.Args, w *resp.Writer) error {
		switch {
		case command.Is(args[2], "NO"):
			w.OK()
			return nil
		case command.Is(args[2], "YES") || command.Is(args[2], "SYNC"):
			return resp.Error("ERR there is no debugger: scripts run on all nodes at once, and cannot be stopped on the way")
		}
		return resp.Error("ERR Use SCRIPT DEBUG YES/SYNC/NO")
	},
}

var declScriptExists = command.Command{
	Command: spec.Command{
		Name: "EXISTS", Syntax: "sha1 [sha1 ...]",
		Group: spec.Scripting, Flags: spec.NoScript, Unmarked: true,
		Tips:  []string{"request_policy:all_shards", "response_policy:agg_logical_and"},
		Since: "2.6.0", Cost: "O(N) with N the number of scripts to look for.",
		Summary: "Says which scripts the cluster knows.",
	},
	Reads: true,
	Script: func(c *script.Context, args command.Args, w *resp.Writer) error {
		w.Array(len(args) - 2)
		for _, name := range args[2:] {
			command.WriteBool(w, c.Cache.Find(name) != nil)
		}
		return nil
	},
}

var declScriptFlush = command.Command{
	Command: spec.Command{
		Name: "FLUSH", Syntax: "[ASYNC | SYNC]", Reach: spec.HomeGroup,
		Group: spec.Scripting, Flags: spec.NoScript, Unmarked: true,
		Tips:  []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
		Since: "2.6.0", Cost: "O(N) with N the number of known scripts.",
		Summary: "Forgets all scripts.",
	},
	Script: func(c *script.Context, args command.Args, w *resp.Writer) error {
		if len(args) > 3 || len(args) == 3 && !command.Is(args[2], "ASYNC") && !command.Is(args[2], "SYNC") {
			return resp.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		}
		c.Cache.Flush()
		w.OK()
		return nil
	},
}

var declScriptHelp = command.ChangedIn(feature.ScriptAPI, command.HelpSubcommand(spec.Scripting, "5.0.0"), 6,
	"SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
	"DEBUG (YES|SYNC|NO)",
	"    Says that there is no debugger.",
	"EXISTS <sha1> [<sha1> ...]",
	"    Says which scripts the cluster knows.",
	"FLUSH [ASYNC|SYNC]",
	"    Forgets all scripts.",
	"KILL",
	"    Says that no script runs: one that takes too long ends by itself.",
	"LOAD <script>",
	"    Keeps a script for EVALSHA until SCRIPT FLUSH.",
	"HELP",
	"    Print this help.",
)

var declScriptKill = command.Command{
	Command: spec.Command{
		Name: "KILL", Group: spec.Scripting, Flags: spec.NoScript | spec.AllowBusy,
		Tips:  []string{"request_policy:all_shards", "response_policy:one_succeeded"},
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Says that no script runs: one that takes too long ends by itself.",
	},
	Plain: func(command.Args, *resp.Writer) error {
		return resp.Error("NOTBUSY No scripts in execution right now.")
	},
}

var declScriptLoad = command.Command{
	Command: spec.Command{
		Name: "LOAD", Syntax: "script", Reach: spec.HomeGroup,
		Group: spec.Scripting, Flags: spec.NoScript | spec.Stale, Unmarked: true,
		Tips:  []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
		Since: "2.6.0", Cost: "O(N) with N the length of the script.",
		Summary: "Keeps a script for EVALSHA until SCRIPT FLUSH.",
	},
	Script: func(c *script.Context, args command.Args, w *resp.Writer) error {
		s, err := c.Load(args[2])
		if err == nil {
			w.BulkString(s.Name)
		}
		return err
	},
}

var declScriptShow = command.Command{
	Command: spec.Command{
		Name: "SHOW", Syntax: "sha1",
		Group: spec.Scripting, Flags: spec.NoScript | spec.Stale, Unmarked: true,
		Since: "8.0.0", Cost: "O(N) with N the length of the script.",
		Summary: "Returns the source of a cached script.",
	},
	From: feature.ScriptAPI, Reads: true,
	Script: func(c *script.Context, args command.Args, w *resp.Writer) error {
		s := c.Cache.Find(args[2])
		if s == nil {
			return resp.Error("NOSCRIPT No matching script.")
		}
		w.Bulk(s.Text)
		return nil
	},
}
