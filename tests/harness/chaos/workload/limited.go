//go:build linux

package workload

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// LowerLimits returns the command that a cluster needs for Options.LowLimits. All other work stays far
// below these step limits. maxMemory must not exceed 400 MB.
func LowerLimits(maxMemory int) []any {
	return []any{"CONFIG", "SET", "script-max-steps", 100_000, "transaction-max-steps", 200_000, "maxmemory", maxMemory}
}

// A limit is a way for a transaction to fail between two of its writes.
type limit struct {
	name string
	text string // part of the error
	// work returns commands that use a scratch key. They exceed the limit from a load of about 50 out
	// of 100. It is nil if the transaction is spinBetween instead of MULTI.
	work func(scratch string, load int) [][]any
}

const (
	spin        = `redis.call('SET', KEYS[1], 1) for i = 1, ARGV[1] do end`
	spinBetween = `
local first = redis.call('APPEND', KEYS[1], ARGV[1])
for i = 1, ARGV[3] do end
return {first, redis.call('APPEND', KEYS[2], ARGV[2])}`
	spinsPerLoad = 2000
)

var limits = []limit{
	{"steps", "transaction-max-steps", func(scratch string, load int) [][]any {
		return append([][]any{{"SETRANGE", scratch, 64 << 10, "x"}}, slices.Repeat([][]any{{"BITOP", "OR", scratch, scratch, scratch}}, load)...)
	}},
	{"growth", "OOM", func(scratch string, load int) [][]any {
		return [][]any{{"SETRANGE", scratch, load / 50 * (500 << 20), "x"}}
	}},
	{"arguments", "must not exceed", func(scratch string, load int) [][]any {
		return [][]any{{"XADD", scratch, "IDMP", "p", strings.Repeat("i", 1+load/50*(64<<10)), "*", "f", "v"}}
	}},
	{"scripts in MULTI", "script-max-steps", func(scratch string, load int) [][]any {
		return [][]any{{"EVAL", spin, 1, scratch, load * spinsPerLoad}}
	}},
	{"scripts", "script-max-steps", nil},
}

// LimitNames returns the values of check.Op.Limit that Options.LowLimits produces.
func LimitNames() (names []string) {
	for _, l := range limits {
		names = append(names, l.name)
	}
	return names
}

// nearLimit appends to two keys in one transaction, with work in between that may exceed a limit.
func (w *worker) nearLimit(ctx context.Context, first, second string) {
	l, load := limits[w.rnd.IntN(len(limits))], w.rnd.IntN(100)
	steps := []check.Step{{Kind: check.Append, Key: first, Arg: w.Token()}, {Kind: check.Append, Key: second, Arg: w.Token()}}
	op := check.Op{Workload: w.workload, Kind: check.Txn, Steps: steps, Limit: l.name, Call: w.rec.History.Now()}
	var a answer
	if l.work == nil {
		a = w.run(ctx, spinBetween, []string{first, second}, steps[0].Arg, steps[1].Arg, load*spinsPerLoad)
	} else {
		scratch := "scratch:" + first
		before, after := [][]any{{"MULTI"}, {"APPEND", first, steps[0].Arg}}, [][]any{{"DEL", scratch}, {"APPEND", second, steps[1].Arg}, {"EXEC"}}
		a = w.caller.call(ctx, false, slices.Concat(before, l.work(scratch, load), after)...)
	}
	if a.outcome == check.OK {
		replies := a.last().([]any)
		steps[0].Result, steps[1].Result = value(replies[0]), value(replies[len(replies)-1])
		for _, reply := range replies {
			if err, failed := reply.(error); failed { // a command was left out
				w.note(err)
			}
		}
	} else if op.Exceeded = strings.Contains(a.err.Error(), l.text); op.Exceeded && l.work == nil {
		a.outcome, a.err = check.Failed, errors.New(a.err.Error()) // from any other script, this reply would be unexplained
	}
	w.finish(op, &a, nil)
}
