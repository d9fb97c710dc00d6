package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

func slowlogCommands() []command { return []command{declModule(), declSlowlog()} }

func declSlowlog() command {
	sub := func(name, syntax, summary string, tips []string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Server, Flags: spec.Admin | spec.Loading | spec.Stale, Since: "2.2.12",
				Cost: "O(N), where N is the number of entries", Tips: append([]string{"request_policy:all_nodes"}, tips...), Summary: summary,
			},
			run: run, Ordering: early,
		}
	}
	return command{
		Command: spec.Command{
			Name: "SLOWLOG", Group: spec.Server, Since: "2.2.12", Cost: "Depends on subcommand.",
			Summary: "A container for slow log commands.",
		},
		sub: []command{
			sub("GET", "[count]", "Returns the newest entries: id, time, microseconds, command, client's address and name.",
				[]string{"nondeterministic_output"}, cmdSlowlogGet),
			helpCommand("SLOWLOG", spec.Server, spec.Loading|spec.Stale, "6.2.0"),
			sub("LEN", "", "Returns the number of entries.", []string{"response_policy:agg_sum", "nondeterministic_output"}, cmdSlowlogLen),
			sub("RESET", "", "Clears the slow log.", []string{"response_policy:all_succeeded"}, cmdSlowlogReset),
		},
	}
}

const errSlowlogCount resp.Error = "ERR count should be greater than or equal to -1"

func cmdSlowlogGet(s caller, args [][]byte, w *resp.Writer) error {
	count := int64(10)
	switch {
	case len(args) > 3:
		return resp.SubcommandSyntax(args[0], args[1])
	case len(args) == 3:
		n, ok := decimal.ParseInt(args[2])
		if !ok || n < -1 {
			return errSlowlogCount
		}
		count = n
	}
	list := s.Slowlog.Latest()
	if count >= 0 && count < int64(len(list)) {
		list = list[:count]
	}
	w.Array(len(list))
	for i := range list {
		e := &list[i]
		w.Array(6)
		w.Int(e.ID)
		w.Int(e.At)
		w.Int(e.Took)
		writeStrings(w, e.Args)
		w.BulkString(e.Addr)
		w.BulkString(e.Name)
	}
	return nil
}

func cmdSlowlogLen(s caller, _ [][]byte, w *resp.Writer) error {
	w.Int(int64(s.Slowlog.Len()))
	return nil
}

func cmdSlowlogReset(s caller, _ [][]byte, w *resp.Writer) error {
	s.Slowlog.Reset()
	w.OK()
	return nil
}

func declModule() command {
	const insteadModules = "this server has no modules"
	load := func(name, syntax, since string, arity int) spec.Command {
		return spec.Command{
			Name: name, Syntax: syntax, Arity: arity, Container: "MODULE", Group: spec.Server, Since: since,
			Flags: spec.Admin | spec.NoScript | spec.NoAsyncLoading,
		}
	}
	list := command{
		Command: spec.Command{
			Name: "LIST", Group: spec.Server, Flags: spec.Admin | spec.NoScript, Since: "4.0.0", Cost: "O(1)",
			Tips: []string{"nondeterministic_output_order"}, Summary: "Returns the modules: there are none.",
		},
		run: func(_ caller, _ [][]byte, w *resp.Writer) error {
			w.Array(0)
			return nil
		},
		Ordering: early,
	}
	return command{
		Command: spec.Command{
			Name: "MODULE", Group: spec.Server, Since: "4.0.0", Cost: "Depends on subcommand.",
			Summary: "A container for commands about modules.",
		},
		sub: []command{
			helpCommand("MODULE", spec.Server, spec.Loading|spec.Stale, "5.0.0"),
			list,
			unsupported(load("LOAD", "path [arg [arg ...]]", "4.0.0", 0), insteadModules),
			unsupported(load("LOADEX", "path [CONFIG name value [name value ...]] [ARGS args [args ...]]", "7.0.0", -3), insteadModules),
			unsupported(load("UNLOAD", "name", "4.0.0", 0), insteadModules),
		},
	}
}
