package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// arriving returns commands that have arrived the given milliseconds before r.now.
func (r *rig) arriving(age int64, lines ...string) []entry.Command {
	cmds := writes(lines...)
	for i := range cmds {
		cmds[i].Caller = &entry.Caller{Arrived: r.now - age}
	}
	return cmds
}

// wantTimes compares the integers in replies with times relative to start.
func (r *rig) wantTimes(what string, replies []string, want ...int64) {
	r.t.Helper()
	var got []int64
	for word := range strings.FieldsSeq(strings.Join(replies, " ")) {
		var time int64
		if _, err := fmt.Sscanf(word, ":%d", &time); err == nil {
			got = append(got, time-start)
		}
	}
	r.want(what, fmt.Sprint(got), fmt.Sprint(want))
}

func TestSamplesGetTheirArrivalTimes(t *testing.T) {
	r := newRig(t)
	r.do("TS.CREATE k DUPLICATE_POLICY LAST")
	one := func(age int64, lines ...string) entry.Proposal {
		return entry.Proposal{Commands: r.arriving(age, lines...)}
	}
	r.wantTimes("one entry", r.apply(one(80, "TS.ADD k * 1"), one(60, "TS.MADD k * 2"), one(40, "TS.INCRBY k 1"),
		one(20, "TS.DECRBY k 1 TIMESTAMP *")), -80, -60, -40, -20)
	r.wantTimes("a slow and a fast clock", r.apply(one(500, "TS.ADD k * 1"), one(-500, "TS.ADD k * 1")), -19, 0)

	r.now += 1000
	multi := entry.Proposal{Atomic: true, Commands: r.arriving(30, "TS.ADD k * 1", "TS.INCRBY k 1", "TS.MADD k * 1 k * 2")}
	script := one(30, "EVAL return{redis.call('TS.ADD','k','*',1),redis.call('TS.INCRBY','k',1)} 1 k")
	r.wantTimes("a transaction and a script", r.apply(multi, script), 970, 970, 970, 970, 971, 971)

	before := stream(t, r.m)
	if r.m = r.copy(); !bytes.Equal(stream(t, r.m), before) {
		t.Error("a snapshot has lost the clock of a series")
	}
}

func TestSampleTimesNeverGoBack(t *testing.T) {
	r := newRig(t)
	r.do("TS.INCRBY k 1")
	for i := range int64(3) { // a new leader's clock is an hour behind
		const behind = 3600_000
		r.index, r.now = r.index+1, r.now+20
		b := &entry.Batch{Version: feature.Newest, ID: r.index * 7919, Now: r.now, WallOffset: -behind}
		b.Proposals = []entry.Proposal{{Commands: r.arriving(behind, "TS.INCRBY k 1")}}
		r.m.Apply(Position{Index: r.index, Term: 1}, b, nil)
		r.want("the newest sample", r.reads("TS.GET k"), fmt.Sprintf("*2 :%d +%d", start+i+1, i+2))
	}
}

func TestBusySeriesStaysNearTheClock(t *testing.T) {
	r := newRig(t)
	for i := range int64(3000) {
		r.now = start + i/10
		r.apply(entry.Proposal{Commands: r.arriving(i%3, "TS.INCRBY k 1")})
	}
	var time, sum int64
	if _, err := fmt.Sscanf(r.reads("TS.GET k"), "*2 :%d +%d", &time, &sum); err != nil || sum != 3000 || time > r.now+20 {
		t.Errorf("got the sum %d, %d ms in the future (%v)", sum, time-r.now, err)
	}
}

func TestClientsTimeInTheFutureDoesNotMoveTheClock(t *testing.T) {
	r := newRig(t)
	r.do(fmt.Sprint("TS.ADD k ", start+5000, " 1"))
	r.wantTimes("TS.ADD", r.apply(entry.Proposal{Commands: r.arriving(0, "TS.ADD k * 1")}), 0)
}
