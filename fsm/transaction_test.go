package fsm

import (
	"bytes"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/internal/machine/unit"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

const (
	greedyScript    = "EVAL return('x'):rep(2^29) 0"
	abortedByScript = "-EXECABORT Transaction discarded because of: script takes more than 256 MB of memory (see the setting script-max-memory)"
)

func aborted(err error) string { return "-" + string(resp.ExecAbort(err)) }

// One expensive command does not count, and neither does the last.
func TestTransactionMaxSteps(t *testing.T) {
	r := newRig(t)
	r.set(system.TransactionMaxSteps, 1000)
	const a, b = "SETRANGE a 99999 x", "SETRANGE b 99999 x"
	got, cut := r.within(entry.Limits{Steps: unlimitedSteps}, execOf(a, "INCR n", b, "INCR n"), execOf(a, "INCR n", b))
	wantEntry(t, got, cut, entry.Cut{}, aborted(unit.ErrSteps), "*3 :100000 :1 :100000")
}

func TestLimitOfACommandAborts(t *testing.T) {
	r := newRig(t)
	r.want("a transaction", r.apply(execOf("INCR n", "XADD s IDMP p "+strings.Repeat("x", 1<<17)+" * f v"))[0], aborted(resp.ErrIdmpTooLong))
	r.want("a script", r.eval("redis.call('INCR', 'n') redis.pcall('XADD', 's', 'IDMP', 'p', ('x'):rep(2^17), '*', 'f', 'v')"), "-"+string(resp.ErrIdmpTooLong))
	r.want("the writes", r.do("DBSIZE"), ":0")
}

func TestAbortIsInvisibleToOtherClients(t *testing.T) {
	r := newRig(t)
	r.do("SET k v")
	watching := execOf("PERSIST k")
	watching.Watches = r.watch(0, "k", "q")
	got := r.apply(entry.Proposal{Waits: true, Commands: writes("BLPOP q 0")}, execOf("SWAPDB 0 1", "SET k w", "RPUSH q job", greedyScript), watching)
	wantEntry(t, got, entry.Cut{}, entry.Cut{}, "", abortedByScript, "*1 :0")
}

func TestMessagesOfATransactionKeepTheirOrder(t *testing.T) {
	p := execOf("EVAL redis.call('PUBLISH','c','a') 0", "EVAL redis.call('PUBLISH','c','b') 0")
	o := observe(newRig(t))
	_, got := o.applyObserved(entry.Batch{Version: feature.Newest, Now: start, Proposals: []entry.Proposal{p}})
	o.want("the messages", got, "before 0\nmessage c a\nbefore 1\nmessage c b\nbefore 2\n")
}

// An entry that exceeds the backlog restarts it, unless the entry's changes are undone.
func TestAbortKeepsTheBacklog(t *testing.T) {
	r := newRig(t)
	r.m.EnableBacklog(1 << 20)
	cursor := backlog.After(r.index)
	r.apply(pipelineOf("SET a 1"), execOf("SET k "+strings.Repeat("x", 2<<20), greedyScript), pipelineOf("SET b 1"))
	changes, err := r.m.Backlog().Open(cursor, backlog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	r.want("the changes", effectsOf(t, changes), "SET a 1; SET b 1")
}

func TestAbortedReplyDoesNotMove(t *testing.T) {
	r := newMoveRig(t)
	id, from, to := r.openSession(), r.groups[0], r.groups[1]
	once := "RAFT.ONCE " + generic.SessionName(id) + " 1 INCR {a}"
	from.openWithReplies(to, "a", func() { r.wantPrefix(from.apply(execOf(once, greedyScript)), abortedByScript) }).finish()
	r.wantPrefix(to.common(r.lend(replycache.Use{ID: id})), "+OK")
	r.wantPrefix(to.do(once, "GET {a}"), ":1 $1 1")
}

func TestAbortedImportStep(t *testing.T) {
	r := newRig(t)
	r.do("RAFT.IMPORT OPEN i me REPLICA")
	r.want("a step with a transaction", r.step(1, "MULTI", "INCR n", greedyScript, "INCR n"), abortedByScript)
	r.want("the next step", r.step(2, "INCR n"), "-TRYAGAIN step 1 of this import is missing")
	r.step(1, "MULTI", "INCR n", "LPUSH n x", "INCR n")
	r.step(2, greedyScript, "INCR n")
	if got := r.imported(); got.Step != 2 || got.Failed != 2 || r.reads("GET n") != "$1 3" {
		t.Errorf("got %+v and n = %s, want two steps, two failures and 3", got, r.reads("GET n"))
	}
}

// A restore starts a new undo log, and leaves a stream without its empty table of groups.
func TestAbortAfterRestore(t *testing.T) {
	var usage [2]uint64
	for restores := range usage {
		r := newRig(t)
		r.apply(execOf("SCRIPT LOAD return(1)", "XGROUP CREATE s g $ MKSTREAM", "XGROUP DESTROY s g"))
		for range restores {
			if err := r.m.Restore(bytes.NewReader(stream(t, r.m))); err != nil {
				t.Fatal(err)
			}
		}
		pinned := r.m.scripts.Cache.PinnedBytes()
		r.apply(execOf("SCRIPT FLUSH", "XGROUP CREATE s g $", greedyScript))
		if usage[restores] = r.m.usageHash; r.m.scripts.Cache.PinnedBytes() != pinned {
			t.Errorf("after %d restores, SCRIPT FLUSH was not undone", restores)
		}
	}
	if usage[0] != usage[1] {
		t.Error("the size of the undo log depends on a restore")
	}
}

func TestImportStaysWithinTheCapacity(t *testing.T) {
	r := newRig(t)
	r.do("RAFT.IMPORT OPEN i me REPLICA")
	lines := []string{"MULTI", "SETRANGE d 999999 x", "COPY d a", "COPY d b", "COPY d c", "COPY d e"}
	run := func(lines []string) string {
		args := append(words("RAFT.IMPORT RUN i me 1 at"), workOf(lines...))
		got, _ := r.within(r.withRoom(2500e3), entry.Proposal{Commands: []entry.Command{{Args: args}}})
		return got[0]
	}
	r.want("a transaction", run(lines)+r.reads("DBSIZE"), aborted(unit.ErrMemory)+":0")
	if run(lines[1:]); r.imported().Failed != 2 {
		t.Errorf("single commands: got %+v, want two failures", r.imported())
	}
}
