package fsm

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// busyValue describes the key {a}. In a command, # is a random digit, and N a random number below 3000.
type busyValue struct {
	name, fill string
	// Each of small changes a few bytes. Those in rare may change anything.
	small, rare []string
}

var busyValues = []busyValue{
	{"string", "APPEND {a} %040d", []string{"APPEND {a} N", "SETRANGE {a} N# N", "SETBIT {a} N## 1", "BITFIELD {a} INCRBY u8 N 1"}, []string{"SETRANGE {a} N## x"}},
	{
		"list", "RPUSH {a} %040d",
		[]string{"RPUSH {a} N", "LPUSH {a} #", "LPOP {a}", "RPOP {a} #", "LSET {a} N #", "LREM {a} 1 #", "LINSERT {a} AFTER # N", "LMOVE {a} {a} LEFT RIGHT"},
		[]string{"LTRIM {a} N -1", "LREM {a} 0 #", "LSET {a} N " + strings.Repeat("x", 40_000), "RPUSH {a}" + strings.Repeat(" #", 300)},
	},
	{"set", "SADD {a} m%d", []string{"SADD {a} mN#", "SREM {a} mN", "SPOP {a}"}, []string{"SPOP {a} N", "SUNIONSTORE {a} {a} {a}2"}},
	{"zset", "ZADD {a} %d m%[1]d", []string{"ZADD {a} -# m#", "ZADD {a} # m#", "ZINCRBY {a} N mN#", "ZPOPMIN {a}", "ZREM {a} mN"}, []string{"ZREMRANGEBYRANK {a} 0 N"}},
	{"hash", "HSET {a} f%d v", []string{"HSET {a} fN N", "HDEL {a} fN", "HSETEX {a} PX 1## FIELDS 1 f## v", "HPERSIST {a} FIELDS 1 f##"}, nil},
	{"expiring hash", "HSETEX {a} PX 1%d FIELDS 1 f%[1]d v", []string{"HPEXPIRE {a} 1N FIELDS 1 fN", "HSETEX {a} PX 1N FIELDS 1 fN# v"}, nil},
	{
		"queue", "XADD {a} 1-%d f v",
		[]string{
			"XADD {a} * f N", "XADD {a} IDMP p# i# * f# v", "XDEL {a} 1-N", "XGROUP CREATE {a} g# 0", "XREADGROUP GROUP g0 c# COUNT 2 STREAMS {a} >",
			"XREADGROUP GROUP g# c# COUNT 1 CLAIM 1# STREAMS {a} >", "XACK {a} g0 1-##", "XNACK {a} g# FAIL IDS 1 1-#", "XAUTOCLAIM {a} g0 c# 1 0 COUNT 1",
			"XGROUP CREATE {a} g0 0", "XDEL {a} 1-#",
		},
		[]string{"XTRIM {a} MAXLEN N", "XTRIM {a} MAXLEN ~ N", "XGROUP DESTROY {a} g0", "XGROUP DELCONSUMER {a} g0 c#", "XCFGSET {a} IDMP-DURATION 1 IDMP-MAXSIZE #"},
	},
	{
		"rewound stream", "XADD {a} 1-%d f v", []string{"XADD {a} 2-* f# N", "XDEL {a} 2-#", "XGROUP CREATE {a} g 0"},
		[]string{
			"XADD {a} 2-* f# " + strings.Repeat("x", 4000), "XTRIM {a} MINID 2-#",
			"XDEL {a} 2-0 2-1 2-2 2-3 2-4 2-5 2-6 2-7 2-8 2-9;XSETID {a} 2-# MAXDELETEDID 1-1",
			"XTRIM {a} MAXLEN 0;XSETID {a} 2-0 MAXDELETEDID 1-1",
		},
	},
}

var anyValueLines = []string{"PEXPIRE {a} 1N##", "PERSIST {a}", "COPY {a} {a}2 REPLACE", "RENAME {a}2 {a}"}

func randomLines(r *rand.Rand, choices []string) []string {
	words := strings.Split(choices[r.IntN(len(choices))], " ")
	for i, w := range words {
		if strings.Trim(w, "N#fm1-") == "" {
			w = strings.Replace(w, "N", strconv.Itoa(r.IntN(3000)), 1)
		}
		for strings.Contains(w, "#") {
			w = strings.Replace(w, "#", strconv.Itoa(r.IntN(10)), 1)
		}
		words[i] = w
	}
	return strings.Split(strings.Join(words, " "), ";")
}

// rollBack runs commands in a transaction that then exceeds the growth limit.
func (g *moveGroup) rollBack(lines []string) {
	g.budget = entry.Limits{Steps: 1 << 40, MaxMemory: 32 << 20, Threshold: 32 << 20}
	if got := g.apply(entry.Proposal{Atomic: true, Commands: writes(append(lines, "SETRANGE {a}huge 500000000 x")...)}); got[0] != '-' {
		g.t.Fatalf("got %.100q, want the transaction to fail", got)
	}
}

// finishAndCompare completes a move, which must not change the key {a}.
func (v *slotMove) finishAndCompare() {
	v.to.t.Helper()
	lines := []string{"DUMP {a}", "OBJECT ENCODING {a}", "MEMORY USAGE {a}", "PTTL {a}", "XINFO STREAM {a} FULL COUNT 0"}
	v.from.idle()
	want := v.from.read(0, lines...)
	v.finish()
	v.to.idle()
	v.to.restart()
	if got := v.to.read(0, lines...); got != want {
		at := max(difference([]byte(got), []byte(want))-50, 0)
		v.to.t.Fatalf("the value differs after the move, from byte %d:\n got %.200q\nwant %.200q", at, got[at:], want[at:])
	}
}

func TestOnlyEditsAreSentAgain(t *testing.T) {
	for _, value := range tier.Sample(3, busyValues) {
		t.Run(value.name, func(t *testing.T) {
			r, random := newMoveRig(t), rand.New(rand.NewPCG(1, 1))
			r.groups[0].repeat(40_000, value.fill) // three levels of a table
			v := r.groups[0].open(r.groups[1], slotsOfTag("a"))
			v.catchUp()
			for _, writes := range []int{1, 10, 300} {
				for range writes {
					v.from.do(randomLines(random, value.small)...)
				}
				if got, limit := len(v.copy(1<<20)), 100+60*writes; got > limit {
					t.Errorf("sent %d bytes for %d writes, want at most %d", got, writes, limit)
				}
			}
			v.finishAndCompare()
		})
	}
}

// The source extends a deadline after the first copy. The target must not delete the value that the edits need.
func TestCopyOutlivesItsOldDeadline(t *testing.T) {
	r := newMoveRig(t)
	from := r.groups[0]
	from.repeat(300, "SET {a}%d v PX 5") // more than the target spares
	from.repeat(3000, "RPUSH {a} %040d")
	from.do("PEXPIRE {a} 10")
	v := from.open(r.groups[1], slotsOfTag("a"))
	v.catchUp()
	from.do("PEXPIRE {a} 1000", "LPOP {a}")
	r.wall += 100
	v.to.idle()
	v.catchUp()
	v.finishAndCompare()
}

// Whatever damaged edits leave behind must load from a snapshot and be readable.
func TestDamagedEdits(t *testing.T) {
	for seed := range tier.Size(5, 300) * len(busyValues) {
		r, random, value := newMoveRig(t), rand.New(rand.NewPCG(uint64(seed), 2)), busyValues[seed%len(busyValues)]
		r.groups[0].repeat(1600, value.fill)
		v := r.groups[0].open(r.groups[1], slotsOfTag("a"))
		v.catchUp()
		for range 40 {
			v.from.do(randomLines(random, value.small)...)
		}
		payload, _ := v.keys.Next(1 << 20)
		payload[random.IntN(len(payload))] ^= 1 << random.IntN(8)
		for _, step := range []shard.Step{{Op: shard.Seal, Seq: v.seq + 1, Keys: payload}, {Op: shard.Take}} {
			step.Move = v.Move
			v.to.system(step.Command())
		}
		v.to.restart()
		v.to.overview()
	}
}
