package commands

import (
	"math"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/observe/slowlog"
)

func slowlogCommands() []command { return []command{declModule(), declSlowlog(), declRaftSlowlog} }

func declSlowlog() command {
	sub := func(name, syntax, summary string, tips []string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Server, Flags: spec.Admin | spec.Loading | spec.Stale, Since: "2.2.12",
				Cost: "O(N), where N is the number of entries", Tips: append([]string{"request_policy:all_nodes"}, tips...), Summary: summary,
			},
			run: run,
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
	if count < 0 || count > math.MaxInt32 {
		count = math.MaxInt32
	}
	list, err := s.view().Slowlog(int(count))
	if err != nil {
		return err
	}
	// Older go-redis releases do not consume a seventh element, and then fail to parse the rest of the reply.
	fields := 6
	if s.reportsRedis(8, 10) {
		fields++
	}
	w.Array(len(list))
	for i := range list {
		e := &list[i]
		w.Array(fields)
		w.Int(e.ID)
		w.Int(e.At)
		w.Int(e.Took)
		writeStrings(w, e.Args)
		w.BulkString(e.Addr)
		w.BulkString(e.Name)
		if fields > 6 {
			w.Int(int64(max(e.ArgCount, len(e.Args)))) // an older node sends no count
		}
	}
	return nil
}

func cmdSlowlogLen(s caller, _ [][]byte, w *resp.Writer) error {
	list, err := s.view().Slowlog(math.MaxInt32)
	w.Int(int64(len(list)))
	return err
}

func cmdSlowlogReset(s caller, args [][]byte, w *resp.Writer) error {
	return s.reset(clusterwide.SlowCommands, args, w)
}

var declRaftSlowlog = command{
	Command: spec.Command{
		Name: "RAFT.SLOWLOG", Syntax: "[count]", Group: spec.RaftGroup, Flags: spec.Admin | spec.NoScript | spec.Loading | spec.Stale, Since: "7.2.0",
		Cost: "O(N), where N is the number of entries", Tips: []string{"request_policy:all_nodes", "nondeterministic_output"},
		Summary: "Returns this node's slowest recent requests, with their microseconds by stage and by follower.",
	},
	run: cmdRaftSlowlog,
}

func cmdRaftSlowlog(s caller, args [][]byte, w *resp.Writer) error {
	count := int64(10)
	switch {
	case len(args) > 2:
		return resp.WrongArity(string(args[0]))
	case len(args) == 2:
		var ok bool
		if count, ok = decimal.ParseInt(args[1]); !ok || count < -1 {
			return errSlowlogCount
		}
	}
	list := s.shared.Slowlog.Requests.Slowest()
	if count >= 0 && count < int64(len(list)) {
		list = list[:count]
	}
	w.Array(len(list))
	for i := range list {
		writeSlowRequest(w, &list[i])
	}
	return nil
}

func writeSlowRequest(w *resp.Writer, q *slowlog.Request) {
	number := func(name string, n int64) {
		w.BulkString(name)
		w.Int(n)
	}
	w.Map(9)
	number("time", q.At.Unix())
	number("usec", q.Took.Microseconds())
	w.BulkString("command")
	writeStrings(w, q.Args)
	number("commands", int64(q.Commands))
	w.BulkString("client")
	w.BulkString(q.Addr)
	w.BulkString("name")
	w.BulkString(q.Name)
	number("index", int64(q.Index))
	w.BulkString("stages")
	w.Map(len(q.Stages))
	for stage := range slowlog.NumStages {
		number(stage.String(), q.Stages[stage].Microseconds())
	}
	w.BulkString("followers")
	w.Map(len(q.Followers))
	for _, f := range q.Followers {
		w.BulkString(f.ID)
		w.Map(2)
		if f.Took < 0 {
			number("ack", -1)
		} else {
			number("ack", f.Took.Microseconds())
		}
		number("round_trip", f.RoundTrip.Microseconds())
	}
}
