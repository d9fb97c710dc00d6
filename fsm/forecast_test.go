package fsm

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// repeatLines returns n repetitions of the semicolon-separated commands, with the round's number for "#".
func repeatLines(commands string, n int) []string {
	return strings.Split(numbered("", ";"+commands, n), ";")[1:]
}

// The prediction covers the most that a transaction really holds, and is close to it.
func TestTransactionGrowth(t *testing.T) {
	const slack = 3 << 20 // a result that replaces a value, and the arguments
	for commands, n := range map[string]int{
		"SETBIT k 80000# 1; EXPIRE k 100":                          200,
		"SETRANGE k 1000000 x; BITFIELD k SET u8 9000000 1":        20,
		"BITOP OR year year day":                                   20,
		"BITOP NOT tmp# day; BITCOUNT tmp#; DEL tmp#":              20,
		"COPY day k REPLACE":                                       20,
		"SUNIONSTORE k set":                                        100,
		"HSET hash f# v; HDEL hash f#":                             2000,
		"HINCRBYFLOAT h# f 0.1; INCRBYFLOAT n# 0.1":                2000,
		"HINCRBYFLOAT h f# 1e4900":                                 1000,
		"SETBIT k# 8000000 1":                                      20,
		"SETBIT k 8000000 1; RENAME k k#":                          20,
		"SETBIT k 8000000 1; SETBIT k 8000001 1; COPY k k#":        20,
		"SETBIT k 8000000 1; MOVE k #":                             15,
		"SETBIT k 8000000 1; SWAPDB 0 #":                           15,
		"COPY day k DB #":                                          15,
		"SETBIT k 8000000 1; EVAL redis.call('RENAME','k','k#') 0": 20,
	} {
		r := rigAt(t, feature.ExactLimits-1)
		r.do("SETBIT day 8000000 1", numbered("SADD set", "member:#", 3000), numbered("HSET hash", "field:# value", 120))
		lines := repeatLines(commands, n)
		p := execOf(lines...)
		predicted, before, peak := r.m.TransactionGrowth(&p, 0), r.m.Bytes(), int64(0)
		for _, line := range lines {
			r.do(line)
			peak = max(peak, r.m.Bytes()-before)
		}
		if predicted < peak || predicted > peak+slack {
			t.Errorf("%s: predicted %d bytes, but it took %d", commands, predicted, peak)
		}
	}
}

// A tight prediction must not admit a transaction that Apply would then cut short.
func TestGrowthOfTransactionOverALimit(t *testing.T) {
	r := rigAt(t, feature.ExactLimits-1)
	p := execOf(repeatLines("SETRANGE k 100000000 x", 10)...)
	if got := r.m.TransactionGrowth(&p, 1<<20); got < 1e9 {
		t.Errorf("over maxmemory: predicted %d bytes, want the sum", got)
	}
	r.set(system.ScriptMaxSteps, 100_000)
	r.do("SETBIT day 8000000 1")
	p = execOf(repeatLines("BITOP OR year year day", 20)...)
	if got := r.m.TransactionGrowth(&p, 0); got < 20e6 {
		t.Errorf("over the steps: predicted %d bytes, want the sum", got)
	}
}

func TestImportStepCountsAKeyOnce(t *testing.T) {
	step := append(words("RAFT.IMPORT RUN i me 1 p"), workOf(repeatLines("SETBIT k 80000000 1", 200)...))
	if got := newRig(t).m.Growth(0, step); got < 10e6 || got > 11e6 {
		t.Errorf("predicted %d bytes for a key of 10 MB", got)
	}
}
