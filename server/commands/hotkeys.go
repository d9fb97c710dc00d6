package commands

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/observe/keycost"
	"github.com/raftkv/raftkv/server/session"
)

func hotkeysCommands() []command { return []command{declHotkeys()} }

func declHotkeys() command {
	sub := func(name, syntax, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Server, Flags: spec.Admin | spec.NoScript, Since: "8.6.0",
				Cost: "O(1)", Tips: []string{"request_policy:special"}, Summary: summary,
			},
			run: run,
		}
	}
	get := sub("GET", "", "Returns the keys that took the most CPU time or network traffic, or null if nothing was tracked.", cmdHotkeysGet)
	get.Cost, get.Tips = "O(N), where N is the number of keys tracked", []string{"nondeterministic_output", "request_policy:special", "response_policy:special"}
	start := sub("START", "METRICS count [CPU] [NET] [COUNT k] [DURATION seconds] [SAMPLE ratio] [SLOTS count slot [slot ...]]",
		"Starts tracking the k hottest keys (10 by default, at most 64), in one of every ratio commands.", cmdHotkeysStart)
	start.Arity = -2
	return command{
		Command: spec.Command{
			Name: "HOTKEYS", Group: spec.Server, Since: "8.6.0", Cost: "Depends on subcommand.",
			Summary: "A container for commands that track hot keys.",
		},
		sub: []command{
			get,
			helpCommand("HOTKEYS", spec.Server, spec.Loading|spec.Stale, "8.6.1"),
			sub("RESET", "", "Discards the results of tracking that has stopped.", cmdHotkeysReset),
			start,
			sub("STOP", "", "Stops tracking and keeps the results.", cmdHotkeysStop),
		},
	}
}

const (
	errHotkeysRunning   resp.Error = "ERR hotkey tracking session already in progress"
	errHotkeysStopFirst resp.Error = "ERR hotkey tracking session in progress, stop tracking first"
)

func cmdHotkeysStart(s caller, args [][]byte, w *resp.Writer) error {
	return replyOKOnSuccess(w, s.change(args, func(v clusterwide.View) error {
		last := v.HotKeysState()
		if last.Active {
			return errHotkeysRunning
		}
		o := keycost.Options{Start: max(s.shared.Now().UnixMicro(), last.Start+1), Count: 10, Sample: 1}
		rest, err := parseHotkeysMetrics(&o, args[2:])
		for err == nil && len(rest) > 0 {
			rest, err = s.parseHotkeysOption(&o, rest)
		}
		if err != nil {
			return err
		}
		return v.StartHotKeys(o)
	}))
}

// parseHotkeysMetrics parses the METRICS clause and returns the arguments after it. Like Redis, it
// ignores an unknown metric beside a known one.
func parseHotkeysMetrics(o *keycost.Options, args [][]byte) (rest [][]byte, err error) {
	if len(args) < 2 || spec.Upper(args[0]) != "METRICS" {
		return nil, resp.Error("ERR METRICS parameter is required")
	}
	n, err := parseUpTo(args[1], 2, "ERR METRICS count must be > 0 and <= 2")
	if err != nil {
		return nil, err
	}
	if len(args) < 2+n {
		return nil, resp.Error("ERR METRICS count does not match number of metric types provided")
	}
	for _, word := range args[2 : 2+n] {
		name := spec.Upper(word)
		if name == "CPU" && o.CPU || name == "NET" && o.Net {
			return nil, resp.Error("ERR METRICS " + name + " defined more than once!")
		}
		o.CPU, o.Net = o.CPU || name == "CPU", o.Net || name == "NET"
	}
	if !o.CPU && !o.Net {
		return nil, resp.Error("ERR METRICS no valid metrics passed. Supported: CPU|NET")
	}
	return args[2+n:], nil
}

// parseHotkeysOption parses one option and returns the arguments after it.
func (s caller) parseHotkeysOption(o *keycost.Options, args [][]byte) (rest [][]byte, err error) {
	if len(args) < 2 {
		return nil, resp.ErrSyntax
	}
	switch spec.Upper(args[0]) {
	case "COUNT":
		o.Count, err = parseUpTo(args[1], keycost.MaxCount, "ERR COUNT must be between 1 and 64")
	case "DURATION":
		var seconds int
		seconds, err = parseUpTo(args[1], 1_000_000, "ERR DURATION must be between 1 and 1000000")
		o.Duration = time.Duration(seconds) * time.Second
	case "SAMPLE":
		o.Sample, err = parseUpTo(args[1], math.MaxInt32, "ERR SAMPLE ratio must be positive")
	case "SLOTS":
		return s.parseHotkeysSlots(o, args[1:])
	default:
		err = resp.ErrSyntax
	}
	return args[2:], err
}

func (s caller) parseHotkeysSlots(o *keycost.Options, args [][]byte) (rest [][]byte, err error) {
	switch {
	case s.Port().Mode != session.Cluster:
		return nil, resp.Error("ERR SLOTS parameter cannot be used in non-cluster mode")
	case o.Slots != nil:
		return nil, resp.Error("ERR SLOTS parameter already specified")
	}
	n, err := parseUpTo(args[0], resp.Slots, "ERR SLOTS count must be between 1 and 16384")
	if err != nil {
		return nil, err
	}
	if len(args) < 1+n {
		return nil, resp.Error("ERR not enough slot numbers provided")
	}
	owned := s.ownSlots()
	for _, word := range args[1 : 1+n] {
		slot, ok := decimal.ParseInt(word)
		if !ok || slot < 0 || slot >= resp.Slots {
			return nil, errSlotRange
		}
		if _, ok := slices.BinarySearch(owned, int(slot)); !ok {
			return nil, resp.Error(fmt.Sprintf("ERR slot %d not handled by this node", slot))
		}
		i, duplicate := slices.BinarySearch(o.Slots, int(slot))
		if duplicate {
			return nil, resp.Error("ERR duplicate slot number")
		}
		o.Slots = slices.Insert(o.Slots, i, int(slot))
	}
	return args[1+n:], nil
}

// parseUpTo parses an integer from 1 to limit.
func parseUpTo(word []byte, limit int64, invalid resp.Error) (int, error) {
	n, ok := decimal.ParseInt(word)
	if !ok || n < 1 || n > limit {
		return 0, invalid
	}
	return int(n), nil
}

// ownSlots returns the slots of this node's group, in order.
func (s caller) ownSlots() (slots []int) {
	add := func(first, last int) {
		for slot := first; slot <= last; slot++ {
			slots = append(slots, slot)
		}
	}
	if state := s.shared.Machine.Shards(); !state.Sharded() {
		add(0, resp.Slots-1)
	} else {
		for _, r := range state.Owners.Of(state.Self).Ranges() {
			add(r.First, r.Last)
		}
	}
	return slots
}

func cmdHotkeysStop(s caller, args [][]byte, w *resp.Writer) error {
	return s.change(args, func(v clusterwide.View) error {
		stopped, err := v.StopHotKeys()
		if stopped {
			w.OK()
		} else {
			w.Null()
		}
		return err
	})
}

func cmdHotkeysReset(s caller, args [][]byte, w *resp.Writer) error {
	return replyOKOnSuccess(w, s.change(args, func(v clusterwide.View) error {
		if v.HotKeysState().Active {
			return errHotkeysStopFirst
		}
		return v.ResetHotKeys()
	}))
}

func cmdHotkeysGet(s caller, _ [][]byte, w *resp.Writer) error {
	r, err := s.view().HotKeys()
	if err != nil || r.Start == 0 {
		w.Null()
		return err
	}
	fields, n := resp.NewWriter(w.Proto(), nil), 0
	field := func(name string) *resp.Writer {
		n++
		fields.BulkString(name)
		return fields
	}
	number := func(shown bool, name string, value int64) {
		if shown {
			field(name).Int(value)
		}
	}
	selects, slots := len(r.Slots) > 0, r.Slots
	if !selects {
		slots = s.ownSlots()
	}
	number(true, "tracking-active", int64(boolToInt(r.Active)))
	number(true, "sample-ratio", int64(r.Sample))
	writeSlotRuns(field("selected-slots"), slots)
	number(selects && r.Sample > 1, "sampled-commands-selected-slots-us", r.Sampled.Micros)
	number(selects, "all-commands-selected-slots-us", r.Selected.Micros)
	number(true, "all-commands-all-slots-us", r.All.Micros)
	number(selects && r.Sample > 1, "net-bytes-sampled-commands-selected-slots", r.Sampled.Bytes)
	number(selects, "net-bytes-all-commands-selected-slots", r.Selected.Bytes)
	number(true, "net-bytes-all-commands-all-slots", r.All.Bytes)
	number(true, "collection-start-time-unix-ms", r.Start/1000)
	number(true, "collection-duration-ms", r.Elapsed.Milliseconds())
	number(r.CPU, "total-cpu-time-user-ms", r.User.Milliseconds())
	number(r.CPU, "total-cpu-time-sys-ms", r.System.Milliseconds())
	number(r.Net, "total-net-bytes", r.Sampled.Bytes)
	if r.CPU {
		writeHotKeys(field("by-cpu-time-us"), r.ByCPU, int64(time.Microsecond))
	}
	if r.Net {
		writeHotKeys(field("by-net-bytes"), r.ByNet, 1)
	}
	w.Array(1)
	w.Map(n)
	w.Raw(fields.Bytes())
	return nil
}

func writeHotKeys(w *resp.Writer, keys []keycost.Key, unit int64) {
	w.Array(2 * len(keys))
	for _, k := range keys {
		w.BulkString(k.Name)
		w.Int(k.Weight / unit)
	}
}

// writeSlotRuns writes sorted slots as ranges, and a range of one slot as that slot alone.
func writeSlotRuns(w *resp.Writer, slots []int) {
	var runs [][]int
	for i, slot := range slots {
		if last := len(runs) - 1; i > 0 && slot == slots[i-1]+1 {
			runs[last] = append(runs[last][:1], slot)
		} else {
			runs = append(runs, []int{slot})
		}
	}
	w.Array(len(runs))
	for _, run := range runs {
		w.Array(len(run))
		for _, slot := range run {
			w.Int(int64(slot))
		}
	}
}

// hotkeys writes the INFO section. It asks no other node, because a run starts and stops on all.
func (r *infoReport) hotkeys() {
	if report := r.shared.KeyCosts.Report(0); report.Start != 0 {
		r.field("hotkeys-tracking-active", boolToInt(report.Active))
	}
}
