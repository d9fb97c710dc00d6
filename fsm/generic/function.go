package generic

import (
	"errors"
	"strings"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func functionCommands() []command.Command {
	return []command.Command{declFCall, declFCallRO, declFunction}
}

var declFCall = command.Command{
	Command: spec.Command{
		Name: "FCALL", Syntax: "function numkeys [key [key ...]] [arg [arg ...]]", Runs: spec.ByFunction,
		Group: spec.Scripting, Keys: scriptKeys(spec.RW|spec.Access|spec.Update, evalKeyNotes), Flags: scriptFlags, Unmarked: true,
		Since: "7.0.0", Cost: "Depends on the function.",
		Summary: "Runs a library function atomically.",
	},
	From:   feature.Blocking,
	Script: fcall(0),
	FlipsKind: func(c script.Registry, args command.Args) bool {
		f := c.Libraries.Function(args[1]) // an unknown function may be loaded before this call is applied
		return f != nil && f.Flags&script.NoWrites != 0
	},
}

var declFCallRO = command.Command{
	Command: spec.Command{
		Name: "FCALL_RO", Syntax: "function numkeys [key [key ...]] [arg [arg ...]]", Runs: spec.ByFunction,
		Group: spec.Scripting, Keys: scriptKeys(spec.RO|spec.Access, evalROKeyNotes), Flags: scriptFlags,
		Since: "7.0.0", Cost: "Depends on the function.",
		Summary: "Runs a read-only library function.",
	},
	From: feature.Blocking, Reads: true,
	Script: fcall(script.NoWrites),
}

// fcall returns the handler of FCALL or FCALL_RO.
func fcall(flags script.Flags) func(*script.Context, command.Args, *resp.Writer) error {
	return func(c *script.Context, args command.Args, w *resp.Writer) error {
		f := c.Cache.Libraries.Function(args[1])
		if f == nil {
			return resp.Error("ERR Function not found")
		}
		n, err := command.ParseInt(args[2])
		switch {
		case err != nil:
			return resp.Error("ERR Bad number of keys provided")
		case n > int64(len(args)-3):
			return resp.ErrTooManyKeys
		case n < 0:
			return resp.Error("ERR Number of keys can't be negative")
		}
		return c.FCall(f, script.Call{Flags: flags, Keys: args[3 : 3+n], Args: args[3+n:]}, w)
	}
}

var declFunction = command.Command{
	Command: spec.Command{
		Name: "FUNCTION", Group: spec.Scripting,
		Since: "7.0.0", Cost: "Depends on the subcommand.",
		Summary: "Manages function libraries.",
	},
	From: feature.Blocking,
	Sub: []command.Command{
		declFunctionDelete, declFunctionDump, declFunctionFlush, declFunctionHelp, declFunctionKill, declFunctionList,
		declFunctionLoad, declFunctionRestore, declFunctionStats,
	},
	Fallback: &functionFallback,
}

// toAllShards holds the command tips that tell a cluster client to send a subcommand to every
// shard.
var toAllShards = []string{"request_policy:all_shards", "response_policy:all_succeeded"}

var declFunctionDelete = command.Command{
	Command: spec.Command{
		Name: "DELETE", Syntax: "library-name", Reach: spec.HomeGroup,
		Group: spec.Scripting, Flags: spec.NoScript, Tips: toAllShards,
		Since: "7.0.0", Cost: "O(N) with N the number of functions.",
		Summary: "Deletes a library and its functions.",
	},
	Script: func(c *script.Context, args command.Args, w *resp.Writer) error {
		rest, ok := c.Cache.Libraries.Without(string(args[2]))
		if !ok && !c.Repeatable {
			return resp.Error("ERR Library not found")
		}
		c.Cache.Libraries = rest
		w.OK()
		return nil
	},
}

var declFunctionDump = command.Command{
	Command: spec.Command{
		Name: "DUMP", Group: spec.Scripting, Flags: spec.NoScript, Unmarked: true,
		Since: "7.0.0", Cost: "O(N) with N the length of all libraries.",
		Summary: "Returns all libraries in Redis's serialized form, for FUNCTION RESTORE here or in Redis.",
	},
	Reads: true,
	Script: func(c *script.Context, _ command.Args, w *resp.Writer) error {
		w.Bulk(rdb.AppendFunctions(nil, c.Cache.Libraries.Codes()))
		return nil
	},
}

var declFunctionFlush = command.Command{
	Command: spec.Command{
		Name: "FLUSH", Syntax: "[ASYNC | SYNC]", Reach: spec.HomeGroup,
		Group: spec.Scripting, Flags: spec.NoScript, Tips: toAllShards,
		Since: "7.0.0", Cost: "O(1)",
		Summary: "Deletes all libraries.",
	},
	Script: func(c *script.Context, args command.Args, w *resp.Writer) error {
		err := parseFunctionFlush(args, w)
		if err == nil {
			c.Cache.Libraries = script.Libraries{}
		}
		return err
	},
}

func parseFunctionFlush(args command.Args, w *resp.Writer) error {
	if len(args) > 3 {
		return resp.SubcommandSyntax(args[0], args[1])
	}
	if len(args) == 3 && !command.Is(args[2], "ASYNC") && !command.Is(args[2], "SYNC") {
		return resp.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
	}
	w.OK()
	return nil
}

var declFunctionHelp = command.HelpSubcommand(spec.Scripting, "7.0.0")

var declFunctionKill = command.Command{
	Command: spec.Command{
		Name: "KILL", Group: spec.Scripting, Flags: spec.NoScript | spec.AllowBusy,
		Tips:  []string{"request_policy:all_shards", "response_policy:one_succeeded"},
		Since: "7.0.0", Cost: "O(1)",
		Summary: "Says that no function runs: one that takes too long ends by itself.",
	},
	Plain: func(command.Args, *resp.Writer) error {
		return resp.Error("NOTBUSY No scripts in execution right now.")
	},
}

var declFunctionList = command.Command{
	Command: spec.Command{
		Name: "LIST", Syntax: "[LIBRARYNAME library-name-pattern] [WITHCODE]",
		Group: spec.Scripting, Flags: spec.NoScript, Unmarked: true, Tips: []string{"nondeterministic_output_order"},
		Since: "7.0.0", Cost: "O(N) with N the number of functions.",
		Summary: "Returns the libraries with their functions.",
	},
	Reads: true,
	Script: func(c *script.Context, args command.Args, w *resp.Writer) error {
		pattern, code, err := parseFunctionList(args)
		if err != nil {
			return err
		}
		var found []*script.Library
		for _, l := range c.Cache.Libraries.List() {
			if glob.Match(pattern, strings.ToLower(l.Name)) {
				found = append(found, l)
			}
		}
		w.Array(len(found))
		for _, l := range found {
			writeLibrary(w, l, code)
		}
		return nil
	},
}

// parseFunctionList parses the options of FUNCTION LIST. The pattern is lower-cased.
func parseFunctionList(args command.Args) (pattern string, code bool, err error) {
	named := false
	for i := 2; i < len(args); i++ {
		switch {
		case command.Is(args[i], "WITHCODE") && !code:
			code = true
		case command.Is(args[i], "LIBRARYNAME") && !named:
			if i++; i == len(args) {
				return "", false, resp.Error("ERR library name argument was not given")
			}
			pattern, named = strings.ToLower(string(args[i])), true
		default:
			return "", false, resp.UnknownArgument(args[i])
		}
	}
	if !named {
		pattern = "*"
	}
	return pattern, code, nil
}

func writeLibrary(w *resp.Writer, l *script.Library, code bool) {
	if code {
		w.Map(4)
	} else {
		w.Map(3)
	}
	w.BulkString("library_name")
	w.BulkString(l.Name)
	w.BulkString("engine")
	w.BulkString("LUA")
	w.BulkString("functions")
	w.Array(len(l.Functions))
	for _, f := range l.Functions {
		w.Map(3)
		w.BulkString("name")
		w.BulkString(f.Name)
		w.BulkString("description")
		if f.Described {
			w.BulkString(f.Description)
		} else {
			w.Null()
		}
		w.BulkString("flags")
		names := f.Names()
		w.Set(len(names))
		for _, name := range names {
			w.Simple(name)
		}
	}
	if code {
		w.BulkString("library_code")
		w.Bulk(l.Code)
	}
}

var declFunctionLoad = command.Command{
	Command: spec.Command{
		Name: "LOAD", Syntax: "[REPLACE] function-code", Reach: spec.HomeGroup,
		Group: spec.Scripting, Flags: spec.NoScript | spec.DenyOOM, Tips: toAllShards,
		Since: "7.0.0", Cost: "O(N) with N the length of the code.",
		Summary: "Keeps a library of functions.",
	},
	Script: func(c *script.Context, args command.Args, w *resp.Writer) error {
		replace := c.Repeatable && c.Cache.Libraries.Has(args[len(args)-1])
		for _, option := range args[2 : len(args)-1] {
			if !command.Is(option, "REPLACE") {
				return resp.UnknownLoadOption(option)
			}
			replace = true
		}
		l, err := c.LoadLibrary(&c.Cache.Libraries, args[len(args)-1], replace)
		if err != nil {
			return err
		}
		w.BulkString(l.Name)
		return nil
	},
}

// The policies of FUNCTION RESTORE.
const (
	restoreAppend = iota
	restoreReplace
	restoreFlush
)

var declFunctionRestore = command.Command{
	Command: spec.Command{
		Name: "RESTORE", Syntax: "serialized-value [FLUSH | APPEND | REPLACE]", Reach: spec.HomeGroup,
		Group: spec.Scripting, Flags: spec.NoScript | spec.DenyOOM, Tips: toAllShards,
		Since: "7.0.0", Cost: "O(N) with N the length of the libraries.",
		Summary: "Loads the libraries in the reply of a FUNCTION DUMP, also of Redis.",
	},
	Script: func(c *script.Context, args command.Args, w *resp.Writer) error {
		policy := restoreAppend
		switch {
		case len(args) > 4:
			return resp.SubcommandSyntax(args[0], args[1])
		case len(args) == 3 || command.Is(args[3], "APPEND"):
		case command.Is(args[3], "REPLACE"):
			policy = restoreReplace
		case command.Is(args[3], "FLUSH"):
			policy = restoreFlush
		default:
			return resp.Error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
		}
		if !validPayload(c.ClusterVersion, args[2]) {
			return resp.ErrPayload
		}
		codes, err := rdb.DecodeFunctions(c.Limits.Meter.Parsing(), args[2], script.MaxLibraryBytes)
		if c.Limits.Meter.Exceeded() {
			return resp.ErrWorkingMemory
		}
		if errors.Is(err, rdb.ErrTooLarge) {
			return resp.LimitError("ERR " + rdb.ErrNoFunctionIn.Error())
		}
		if err != nil {
			return resp.Error("ERR " + err.Error())
		}
		var restored script.Libraries
		for _, code := range codes {
			if _, err := c.LoadLibrary(&restored, code, false); err != nil {
				return err
			}
		}
		if policy != restoreFlush {
			replace := policy == restoreReplace || c.Repeatable && c.Cache.Libraries.Has(codes...)
			if restored, err = c.Cache.Libraries.Join(restored, replace); err != nil {
				return err
			}
		}
		c.Cache.Libraries = restored
		w.OK()
		return nil
	},
}

var declFunctionStats = command.Command{
	Command: spec.Command{
		Name: "STATS", Group: spec.Scripting, Flags: spec.NoScript | spec.AllowBusy, Unmarked: true,
		Tips:  []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"},
		Since: "7.0.0", Cost: "O(1)",
		Summary: "Says how many libraries and functions there are.",
	},
	Reads: true,
	Script: func(c *script.Context, _ command.Args, w *resp.Writer) error {
		w.Map(2)
		w.BulkString("running_script")
		w.Null() // this command cannot run while a function does
		w.BulkString("engines")
		w.Map(1)
		w.BulkString("LUA")
		w.Map(2)
		w.BulkString("libraries_count")
		w.Int(int64(c.Cache.Libraries.Len()))
		w.BulkString("functions_count")
		w.Int(int64(c.Cache.Libraries.Count()))
		return nil
	},
}

// functionFallback implements FUNCTION for cluster versions that predate functions. It covers the
// subcommands that applications send even if they use no functions; for example, many test suites
// start with FUNCTION FLUSH.
var functionFallback = command.Command{
	Sub: []command.Command{
		{Command: declFunctionFlush.Command, Plain: func(args command.Args, w *resp.Writer) error { return parseFunctionFlush(args, w) }},
		{Command: declFunctionList.Command, Plain: func(args command.Args, w *resp.Writer) error {
			_, _, err := parseFunctionList(args)
			w.Array(0)
			return err
		}},
		declFunctionHelp,
	},
}
