package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

const (
	unlimitedSteps = 1 << 50
	oom            = "-" + string(resp.ErrOOM)
	tooMuchGrowth  = "-" + string(resp.ErrGrowth)
)

// within applies one entry with a budget, and returns the replies and where the budget ran out.
func (r *rig) within(budget entry.Limits, ps ...entry.Proposal) ([]string, entry.Cut) {
	r.index++
	b := &entry.Batch{Version: uint16(r.m.Version()), ID: r.index * 7919, Now: r.now, Budget: budget, Proposals: ps}
	ws := make([]*resp.Writer, len(ps))
	for i := range ws {
		ws[i] = resp.NewWriter(2, nil)
	}
	cut := r.m.Apply(Position{Index: r.index, Term: 1}, b, ws)
	replies := make([]string, len(ps))
	for i, w := range ws {
		replies[i] = short(w)
	}
	return replies, cut
}

func pipelineOf(lines ...string) entry.Proposal { return entry.Proposal{Commands: writes(lines...)} }

func execOf(lines ...string) entry.Proposal {
	return entry.Proposal{Atomic: true, Commands: writes(lines...)}
}

func memoryBudget(maxMemory int64, evicts bool) entry.Limits {
	return entry.Limits{Steps: unlimitedSteps, MaxMemory: maxMemory, Threshold: maxMemory, Evicts: evicts}
}

func wantEntry(t *testing.T, got []string, cut entry.Cut, wantCut entry.Cut, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) || cut != wantCut {
		t.Errorf("got %q, cut %+v; want %q, cut %+v", got, cut, want, wantCut)
	}
}

// Each kind of work ends the entry after the command that exceeds the budget.
func TestBudgetEndsTheEntry(t *testing.T) {
	for name, tt := range map[string]struct{ command, reply string }{
		"script":          {"EVAL ('x'):rep(200000):upper() 0", "$-1"},
		"traversal":       {"SINTERSTORE out set set", ":3000"},
		"search":          {"LINSERT list BEFORE absent x", ":-1"},
		"growth":          {"SETRANGE long 1000000 x", ":1000001"},
		"behind a prefix": {"RAFT.FENCE LINSERT list BEFORE absent x", "*2 :-1 :3"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			var members strings.Builder
			for i := range 3000 {
				fmt.Fprint(&members, " m", i)
			}
			r.do("SADD set"+members.String(), "SADD out"+members.String(), "RPUSH list"+members.String())
			p := pipelineOf("INCR n", tt.command, "INCR n")
			member := entry.Proposal{System: true, Commands: []entry.Command{system.MemberSet(system.Member{ID: "n1"})}}
			got, cut := r.within(entry.Limits{Steps: 1000}, p, execOf("INCR n"), member)
			wantEntry(t, got, cut, entry.Cut{Set: true, Command: 2}, ":1 "+tt.reply, "", "+OK")
			r.want("the deferred commands had no effect", r.do("GET n"), "$1 1")
		})
	}
}

func TestBudgetNeverSplitsATransaction(t *testing.T) {
	r := newRig(t)
	got, cut := r.within(entry.Limits{Steps: 1000}, execOf("SETRANGE long 1000000 x", "INCR n"), execOf("INCR n"))
	wantEntry(t, got, cut, entry.Cut{Set: true, Proposal: 1}, "*2 :1000001 :1", "")
}

// A transaction cannot be deferred once it has begun, so it has a limit of its own. One expensive
// command does not count.
func TestTransactionStepLimitWithoutRollback(t *testing.T) {
	r := rigAt(t, feature.AtomicLimits-1)
	r.system(system.SettingsSet(system.Value{Name: system.ScriptMaxSteps, N: 1_000_000}))
	const grow, stopped = "SETRANGE %s 20000000 x", "-" + string(resp.ErrTransactionSteps)
	budget := entry.Limits{Steps: unlimitedSteps}
	got, cut := r.within(budget, execOf(fmt.Sprintf(grow, "a"), "INCR n", fmt.Sprintf(grow, "b"), "INCR n"), pipelineOf("INCR n"))
	wantEntry(t, got, cut, entry.Cut{}, "*4 :20000001 :1 :20000001 "+stopped, ":2")
}

// Keys are evicted before each command, and only as many as it needs.
func TestEvictionWithinAnEntry(t *testing.T) {
	r := newRig(t)
	value := strings.Repeat("x", 1000)
	var victims []evict.Victim
	for _, key := range []string{"a", "b", "c", "d"} {
		r.do("SET " + key + " " + value)
		victims = append(victims, r.victim(0, key))
	}
	limit := r.m.Bytes()
	got, cut := r.within(memoryBudget(limit, true), pipelineOf("SET e "+value, "EXISTS a", "SET f "+value, "EXISTS a b"), evict.Proposal(victims))
	wantEntry(t, got, cut, entry.Cut{}, "+OK :1 +OK :1", "+OK")
	r.want("the keys that are left", r.do("EXISTS a b", "EXISTS c d e f"), ":0 :4")

	got, cut = r.within(memoryBudget(limit, true), pipelineOf("SET g "+value, "SET h "+value, "SET i "+value), evict.Proposal(victims[2:3]))
	wantEntry(t, got, cut, entry.Cut{Set: true, Command: 2}, "+OK +OK", "+OK")
}

// With nothing to evict, an entry rejects the same commands as Redis, regardless of what the
// proposer expected.
func TestFullKeyspaceWithinAnEntry(t *testing.T) {
	for _, evicts := range []bool{false, true} {
		r := newRig(t)
		session := strings.Fields(r.do("RAFT.SESSION"))[1]
		r.do("RAFT.ONCE "+session+" 1 INCR n", "SET big "+strings.Repeat("x", 2000))
		got, cut := r.within(memoryBudget(1000, evicts),
			pipelineOf("SET k v", "EVAL return(redis.pcall('SET','k','v')) 0", "RAFT.ONCE "+session+" 1 INCR n", "RAFT.ONCE "+session+" 2 INCR n"),
			execOf("DEL n", "SET k v"),
			pipelineOf("DEL big", "RAFT.ONCE "+session+" 2 INCR n"))
		wantEntry(t, got, cut, entry.Cut{}, oom+" "+oom+" :1 "+oom, "-"+string(resp.ExecAbort(resp.ErrOOM)), ":1 :2")
	}
}

// A command that fills the keyspace may have created the first key that can be evicted.
func TestDeferredUntilLeaderPicksCandidates(t *testing.T) {
	r := newRig(t)
	got, cut := r.within(memoryBudget(1000, true), pipelineOf("SETEX big 100 "+strings.Repeat("x", 2000), "SET k v"))
	wantEntry(t, got, cut, entry.Cut{Set: true, Command: 1}, "+OK")
}

func testGrowthLimit(t *testing.T, r *rig, rewriting, longString, copies string) {
	r.do("SETRANGE block 33554432 x", "RPUSH three k k k")
	limit := r.m.Bytes() + 1000
	const grown = "-ERR script adds more than 64 MB"
	for _, tt := range []struct {
		p    entry.Proposal
		want string
	}{
		{pipelineOf("SETBIT k 4294967295 1"), tooMuchGrowth},
		{pipelineOf("BITFIELD k SET u8 4000000000 1"), tooMuchGrowth},
		{pipelineOf("RAFT.FENCE SETRANGE k 100000000 x"), tooMuchGrowth},
		{pipelineOf("SORT three BY nosort GET bloc* STORE k"), tooMuchGrowth},
		{pipelineOf("EVAL redis.call('SET','k','v')redis.call('SETBIT','k',4294967295,1) 0"), grown},
		{pipelineOf("EVAL redis.call('SETRANGE','k',33554432,'x')redis.call('DEL','k')redis.call('SETRANGE','k',33554432,'x') 0"), rewriting},
		{pipelineOf("EVAL ('x'):rep(2^27) 0"), longString},
		{execOf("COPY block k", "COPY block l", "COPY block m", "DEL k l m"), copies},
	} {
		before := r.m.Bytes()
		got, _ := r.within(memoryBudget(limit, false), tt.p)
		if !strings.HasPrefix(got[0], tt.want) || got[0][0] == '-' && r.m.Bytes() > before+1000 {
			t.Errorf("%q: got %q and %d more bytes, want %q", tt.p.Commands[0].Args, got[0], r.m.Bytes()-before, tt.want)
		}
		r.do("DEL k")
	}
}

// Estimating a command's growth is work too, even if the command is then rejected or fails early.
func TestGrowthEstimatesArePaidFor(t *testing.T) {
	r := newRig(t)
	r.do("SETRANGE block 33554432 x", "RPUSH three k k k", "RPUSH long"+strings.Repeat(" "+strings.Repeat("x", 1000), 8000))
	budget := memoryBudget(r.m.Bytes()+1000, false)
	budget.Steps = 100_000

	got, cut := r.within(budget, pipelineOf("SORT three BY nosort GET bloc* STORE k", "INCR n"))
	wantEntry(t, got, cut, entry.Cut{Set: true, Command: 1}, tooMuchGrowth)

	w := resp.NewWriter(2, nil)
	if err := r.m.Read(&entry.Proposal{Commands: writes("DUMP long")}, r.now, w); err != nil {
		t.Fatal(err)
	}
	_, payload, _ := bytes.Cut(bytes.TrimSuffix(w.Bytes(), []byte("\r\n")), []byte("\r\n"))
	restore := pipelineOf("RESTORE three 0 payload", "INCR n")
	restore.Commands[0].Args[3] = payload
	got, cut = r.within(budget, restore)
	wantEntry(t, got, cut, entry.Cut{Set: true, Command: 1}, "-"+string(resp.ErrBusyKey))

	r.system(system.SettingsSet(system.Value{Name: system.ScriptMaxSteps, N: 1_000_000}))
	script := pipelineOf("EVAL text 0 payload")
	script.Commands[0].Args[1] = []byte("for i = 1, 10 do redis.pcall('RESTORE', 'three', 0, ARGV[1]) end")
	script.Commands[0].Args[3] = payload
	if got, _ = r.within(budget, script); !strings.HasPrefix(got[0], "-ERR script takes more than 1,000,000 steps") {
		t.Errorf("a script that decodes 80 MB in vain: got %q", got[0])
	}
}
