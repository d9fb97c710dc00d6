package commands

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/observe/latency"
	"github.com/raftkv/raftkv/server/observe/slowlog"
	"github.com/raftkv/raftkv/server/observe/stats"
)

func latencyCommands() []command { return []command{declLatency()} }

func declLatency() command {
	sub := func(name, syntax, since, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Server, Flags: spec.Admin | spec.NoScript | spec.Loading | spec.Stale, Since: since,
				Cost: "O(1)", Tips: []string{"nondeterministic_output", "request_policy:all_nodes", "response_policy:special"}, Summary: summary,
			},
			run: run,
		}
	}
	histogram := sub("HISTOGRAM", "[command [command ...]]", "7.0.0",
		"Returns how many calls of each command took at most 1, 2, 4 ... microseconds.", cmdLatencyHistogram)
	histogram.Cost = "O(N), where N is the number of commands"
	reset := sub("RESET", "[event [event ...]]", "2.8.13", "Clears the latency samples of the given events, or of all events.", cmdLatencyReset)
	reset.Tips = []string{"request_policy:all_nodes", "response_policy:agg_sum"}
	return command{
		Command: spec.Command{
			Name: "LATENCY", Group: spec.Server, Since: "2.8.13", Cost: "Depends on subcommand.",
			Summary: "A container for latency diagnostics commands.",
		},
		sub: []command{
			sub("DOCTOR", "", "2.8.13", "Returns a human-readable latency report with advice.", cmdLatencyDoctor),
			sub("GRAPH", "event", "2.8.13", "Returns an ASCII graph of an event's latency spikes.", cmdLatencyGraph),
			helpCommand("LATENCY", spec.Server, spec.Loading|spec.Stale, "2.8.13"),
			histogram,
			sub("HISTORY", "event", "2.8.13", "Returns the time and duration of an event's latency spikes.", cmdLatencyHistory),
			sub("LATEST", "", "2.8.13", "Returns the latest and the longest latency spike of each event.", cmdLatencyLatest),
			reset,
		},
	}
}

// event looks up a latency event by name.
func (s caller) event(name []byte) (latency.Event, error) {
	e, ok := s.shared.Latency.Event(string(name))
	if !ok {
		return e, resp.Error("ERR No samples available for event '" + string(name) + "'")
	}
	return e, nil
}

func cmdLatencyGraph(s caller, args [][]byte, w *resp.Writer) error {
	e, err := s.event(args[2])
	if err != nil {
		return err
	}
	w.Verbatim("txt", e.Graph(s.shared.Now()))
	return nil
}

func cmdLatencyHistory(s caller, args [][]byte, w *resp.Writer) error {
	e, _ := s.shared.Latency.Event(string(args[2]))
	w.Array(len(e.Spikes))
	for _, spike := range e.Spikes {
		w.Array(2)
		w.Int(spike.At)
		w.Int(spike.Took)
	}
	return nil
}

func cmdLatencyLatest(s caller, _ [][]byte, w *resp.Writer) error {
	all := s.shared.Latency.Events()
	w.Array(len(all))
	for _, e := range all {
		last := e.Spikes[len(e.Spikes)-1]
		w.Array(4)
		w.BulkString(e.Name)
		w.Int(last.At)
		w.Int(last.Took)
		w.Int(e.Worst)
	}
	return nil
}

func cmdLatencyReset(s caller, args [][]byte, w *resp.Writer) error {
	w.Int(int64(s.shared.Latency.Reset(toStrings(args[2:])...)))
	return nil
}

// cmdLatencyHistogram omits commands that are unknown or were never called. Naming a container
// command, such as CLIENT, selects all its subcommands.
func cmdLatencyHistogram(s caller, args [][]byte, w *resp.Writer) error {
	var shown []stats.Usage
	if s.shared.Settings.LatencyTracking.Load() {
		shown = s.shared.Stats.Usage()
	}
	shown = slices.DeleteFunc(shown, func(u stats.Usage) bool {
		container, _, _ := strings.Cut(u.Name, "|")
		return u.Calls == 0 || len(args) > 2 && !slices.ContainsFunc(args[2:], func(a []byte) bool {
			return strings.EqualFold(string(a), u.Name) || strings.EqualFold(string(a), container)
		})
	})
	w.Map(len(shown))
	for i := range shown {
		u := &shown[i]
		steps := u.Took.Steps()
		w.BulkString(u.Name)
		w.Map(2)
		w.BulkString("calls")
		w.Int(u.Calls)
		w.BulkString("histogram_usec")
		w.Map(len(steps))
		for _, step := range steps {
			w.Int(step.Micros)
			w.Int(step.Calls)
		}
	}
	return nil
}

// latencyAdvice is what LATENCY DOCTOR recommends for each event.
var latencyAdvice = map[string]string{
	latency.Command: "SLOWLOG GET names the slow commands. Those that read or delete a large value are faster with several small ones.",
	latency.FastCommand: "These commands have little to do themselves, so they waited for a slow command before them, or for the processor. " +
		"Check whether other programs take the processor's time.",
	latency.DiskWrite: "Every write waits for this disk. Other programs may use it too, or it is slow to confirm that data is stored; " +
		"SSDs that keep their cache without power are fast.",
	latency.Queue:       "Writes waited for earlier log entries, a leader or the processor.",
	latency.Forward:     "Forwarded writes waited for the leader, the network or this node's disk. Run LATENCY DOCTOR on the leader.",
	latency.Replication: "Writes waited for the followers' disks or the network. RAFT.SLOWLOG shows each follower's time.",
	latency.ReadQuorum:  "Reads waited for a quorum round, or for earlier writes to be applied.",
}

// cmdLatencyDoctor explains the slowest requests, which needs no latency-monitor-threshold, and then
// lists the events as Redis does.
func cmdLatencyDoctor(s caller, _ [][]byte, w *resp.Writer) error {
	all := s.shared.Latency.Events()
	var b strings.Builder
	causes := slowlog.Explain(s.shared.Slowlog.Requests.Slowest(), s.srv.inspector.Local().Timings.Peers, s.shared.Now())
	if len(causes) > 0 {
		fmt.Fprintf(&b, "The slowest requests of the last %.0f minutes (RAFT.SLOWLOG) spent their time in:\n", slowlog.ExplainPeriod.Minutes())
		for _, c := range causes {
			fmt.Fprintf(&b, "- %s, %d%%: %s\n", c.Stage, c.Percent, c.Advice)
		}
		b.WriteByte('\n')
	}
	switch {
	case len(all) == 0 && s.shared.Latency.Threshold.Load() == 0:
		b.WriteString("Latency spikes are not recorded. Enable that with CONFIG SET latency-monitor-threshold <milliseconds>.\n")
	case len(all) == 0:
		b.WriteString("No latency spikes were recorded.\n")
	}
	now := s.shared.Now().Unix()
	for i := range all {
		e := &all[i]
		n, sum, deviation := int64(len(e.Spikes)), int64(0), int64(0)
		for _, spike := range e.Spikes {
			sum += spike.Took
		}
		for _, spike := range e.Spikes {
			deviation += max(spike.Took-sum/n, sum/n-spike.Took)
		}
		fmt.Fprintf(&b, "%d. %s: %d latency spikes (average %dms, mean deviation %dms, period %.2f sec). Worst all time event %dms.\n",
			i+1, e.Name, n, sum/n, deviation/n, float64(max(1, now-e.Spikes[0].At))/float64(n), e.Worst)
		if text := latencyAdvice[e.Name]; text != "" {
			b.WriteString("   " + text + "\n")
		}
	}
	w.Verbatim("txt", b.String())
	return nil
}
