package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

func configCommands() []command { return []command{declConfig(), declFTConfig()} }

func declConfig() command {
	sub := func(name, syntax, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Server, Flags: adminClientFlags, Since: "2.0.0",
				Cost: "O(N), where N is the number of parameters", Summary: summary,
			},
			run: run, Ordering: early,
		}
	}
	set := sub("SET", "parameter value [parameter value ...]", "Changes settings atomically. Cluster-wide settings are persistent. The others last until restart, and cover all nodes in standalone mode.", cmdConfigSet)
	set.Differs = true
	set.Early = false // setting requirepass writes to the Raft log, so it must stay in order
	set.Tips = []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	rewrite := unavailable(sub("REWRITE", "", "the configuration file is never written.", cmdConfigRewrite))
	rewrite.Since = "2.8.0"
	get := sub("GET", "parameter [parameter ...]", "Returns the settings whose names match a pattern.", cmdConfigGet)
	get.Late = func(_ *session.Session, args [][]byte) bool { return matchesSharedSetting(args) }
	return command{
		Command: spec.Command{
			Name: "CONFIG", Group: spec.Server, Since: "2.0.0", Cost: "Depends on subcommand.",
			Summary: "A container for configuration commands.",
		},
		sub: []command{
			get,
			helpCommand("CONFIG", spec.Server, spec.Loading|spec.Stale, "5.0.0"),
			scoped(sub("RESETSTAT", "", "Resets the statistics reported by INFO.", cmdConfigResetstat)),
			rewrite,
			set,
		},
	}
}

func cmdConfigGet(s caller, args [][]byte, w *resp.Writer) error {
	if s.needsCatchUp(args) {
		s.catchUp()
	}
	found := matchParameters(args[2:])
	w.Map(len(found))
	for _, p := range found {
		w.BulkString(p.name)
		w.BulkString(p.report(s))
	}
	return nil
}

func cmdConfigRewrite(s caller, _ [][]byte, _ *resp.Writer) error {
	if s.srv.ConfigFile == "" {
		return resp.Error("ERR The server is running without a config file")
	}
	return resp.Error("ERR Rewriting config file: not available; change the file by hand. Cluster-wide settings, such as maxmemory, persist without it")
}
