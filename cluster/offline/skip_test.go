package offline

import (
	"bytes"
	"crypto/sha1"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/describe"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// history extends the log of a survivor as a leader would, with a Machine that applies each entry.
type history struct {
	t       *testing.T
	dir     string
	machine *fsm.Machine
	last    uint64
}

func newHistory(t *testing.T, snapshot bool) *history {
	dir := survivor(t, snapshot)
	h := &history{t: t, dir: dir, machine: checkKeys(t, dir).machine, last: 13}
	h.log(entry.Proposal{System: true, Commands: []entry.Command{system.ClusterVersion(feature.Newest)}})
	return h
}

// log appends and applies an entry, and returns its index.
func (h *history) log(ps ...entry.Proposal) uint64 { return h.logBatch(entry.Batch{Proposals: ps}) }

func (h *history) logBatch(b entry.Batch) uint64 {
	b.Version, b.ID, b.Now = feature.Newest, h.last, 1_700_000_000_000
	index := h.logData(entry.Append(nil, &b))
	h.machine.Apply(fsm.Position{Index: index, Term: 4}, &b, nil)
	return index
}

func (h *history) logData(data []byte) uint64 {
	h.last++
	logs, err := logstore.Bolt.Open(h.dir, oldCluster)
	must(h.t, err)
	must(h.t, errors.Join(logs.StoreLog(&raft.Log{Index: h.last, Term: 4, Type: raft.LogCommand, Data: data}), logs.Close()))
	return h.last
}

// logChunks logs a proposal in two chunks, and returns the index of the second.
func (h *history) logChunks(p entry.Proposal) uint64 {
	cutter := chunk.Split(&p, h.last, feature.Newest)
	for _, size := range []int{10, 1 << 20} {
		chunk := cutter.Next(size)
		h.log(chunk.Proposal())
		cutter.Advance()
	}
	return h.last
}

// watching returns a transaction that watches the current version of a key.
func (h *history) watching(key string, lines ...string) entry.Proposal {
	p := commands(lines...)
	p.Atomic, p.Watches = true, []entry.Watch{{Key: []byte(key), Version: h.version(key)}}
	return p
}

func (h *history) version(key string) uint64 { return h.machine.Versions(0, [][]byte{[]byte(key)})[0] }

// crashIn records that the node has panicked in an entry.
func (h *history) crashIn(index uint64) {
	root, err := os.OpenRoot(h.dir)
	must(h.t, err)
	defer root.Close()
	file, err := poison.OpenCrashFile(root, oldCluster)
	must(h.t, err)
	w := poison.NewWatchdog(poison.Config{})
	w.RecordTo(file, 0)
	defer w.Close()
	defer func() { _ = recover() }()
	w.Run(poison.Entry{Index: index, Term: 4}, &entry.Batch{}, func() { panic("bug") })
}

// open opens a recovery and closes it again; its Machine and notes remain.
func (h *history) open(plan Plan) (*Recovery, error) {
	r, err := OpenRecovery(h.t.Context(), h.dir, PeerOptions{}, plan)
	if err == nil {
		r.Close()
	}
	return r, err
}

// recovers runs the plan, checks the resulting keys, and returns the notes. want lists key=value
// pairs, with key= for an absent key.
func (h *history) recovers(plan Plan, want string) string {
	h.t.Helper()
	r, err := h.open(plan)
	must(h.t, err)
	for pair := range strings.FieldsSeq(want) {
		key, value, _ := strings.Cut(pair, "=")
		if got := query(h.t, r.machine, "GET "+key).Text(); got != value {
			h.t.Errorf("%s = %q, want %q", key, got, value)
		}
	}
	return strings.Join(r.Notes, "\n")
}

func query(t *testing.T, m *fsm.Machine, line string) resp.Value {
	w, p := resp.NewWriter(2, nil), commands(line)
	p.Commands[0].Read = true
	must(t, m.Read(&p, 1, w))
	reply, err := resp.Parse(w.Bytes())
	must(t, err)
	return reply
}

func commands(lines ...string) (p entry.Proposal) {
	for _, line := range lines {
		p.Commands = append(p.Commands, entry.Command{Args: bytes.Fields([]byte(line))})
	}
	return p
}

func skip(index uint64) Plan { return Plan{Skip: []Skip{{Index: index}}} }

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want one with %q", err, want)
	}
}

// Skipping a write shifts all later key versions. Transactions and evictions must keep their outcomes.
func TestSkipKeepsLaterOutcomes(t *testing.T) {
	t.Parallel()
	h := newHistory(t, true)
	bad := h.log(commands("MSET bad 1 k0 bad"))
	h.log(commands("SET watched 1", "SET cached 1", "SET rewritten 1"))
	h.log(h.watching("watched", "SET committed 1"), h.watching("bad", "SET after-bad 1"))
	h.logChunks(h.watching("watched", "SET large 1"))
	aborted, abortedLarge := h.watching("watched", "SET aborted 1"), h.watching("watched", "SET aborted-large 1")
	victims := []evict.Victim{{Key: []byte("cached"), Version: h.version("cached")}, {Key: []byte("rewritten"), Version: h.version("rewritten")}}
	h.log(commands("SET watched 2", "SET rewritten 2"), aborted, evict.Proposal(victims))
	h.logChunks(abortedLarge)
	h.log(commands("SETNX cached again"))
	notes := h.recovers(skip(bad), "bad= k0=v k9=v committed=1 after-bad=1 large=1 aborted= aborted-large= cached=again rewritten=2")
	if strings.Contains(notes, "WARNING") {
		t.Errorf("notes: %s", notes)
	}

	// A node that crashes in the entry cannot learn the outcomes. It loses no transaction, and warns.
	h.crashIn(bad)
	notes = h.recovers(skip(bad), "bad= committed=1 after-bad=1 large=1 aborted=1")
	if want := fmt.Sprintf("were aborted originally. Affected entries: [%d %d %d %d]", bad+2, bad+4, bad+5, bad+7); !strings.Contains(notes, want) {
		t.Errorf("notes: %s\nwant: %s", notes, want)
	}
	retry := skip(bad)
	retry.Retry = bad
	h.recovers(retry, "bad= committed=1 aborted=")
}

func TestSkipInSharedEntry(t *testing.T) {
	t.Parallel()
	h := newHistory(t, true)
	h.log(commands("SADD set a b c d e f g h i j k l m n o p q r s t u v w x y z"))
	bad := h.log(commands("SET before 1", "DEL k0"), commands("SPOP set 13", "SET behind 1"))
	h.recovers(skip(bad), "before= k0=v behind=") // nothing shows that the entry was acknowledged

	h.log(commands("LPUSH k0 x"))
	_, err := h.open(skip(bad))
	wantError(t, err, "may have been acknowledged")
	plan := Plan{Skip: []Skip{{bad, 2, 2}}}
	notes := h.recovers(plan, "before=1 k0=v behind=1")
	if want := fmt.Sprintf("fail without the skipped commands. Affected entries: [%d]", bad+1); !strings.Contains(notes, want) {
		t.Errorf("notes: %s\nwant: %s", notes, want)
	}
	r, err := h.open(plan)
	must(t, err)
	const members = "SORT_RO set ALPHA"
	if got, want := query(t, r.machine, members).Append(nil), query(t, h.machine, members).Append(nil); !bytes.Equal(got, want) {
		t.Errorf("SPOP left %q, originally %q", got, want)
	}
}

// The budget of an entry runs out elsewhere, or not at all, once a command is skipped.
func TestSkipKeepsBudgetOutcomes(t *testing.T) {
	t.Parallel()
	h := newHistory(t, true)
	bad := h.logBatch(entry.Batch{Budget: entry.Limits{Steps: 1000}, Proposals: []entry.Proposal{commands("SETRANGE bad 1000000 x", "INCR n")}})
	h.log(commands("INCR n")) // the deferred command
	full := entry.Limits{Steps: 1 << 20, MaxMemory: 500_000, Threshold: 500_000}
	h.logBatch(entry.Batch{Budget: full, Proposals: []entry.Proposal{commands("SET rejected 1", "DEL k1", "EVAL redis.call('SET',KEYS[1],1) 1 script")}})
	h.recovers(Plan{Skip: []Skip{{bad, 1, 1}}}, "bad= n=1 rejected= k1= script=")

	freed := h.log(commands("DEL bad"))
	h.logBatch(entry.Batch{Budget: full, Proposals: []entry.Proposal{commands("SET accepted 1")}})
	h.recovers(skip(freed), "n=1 accepted=1")
}

func chained(id uint64, lines ...string) entry.Proposal {
	p := commands(lines...)
	p.Chain = id
	return p
}

// Skipping a write changes which blocking commands find data. Their chains must still stop where they did.
func TestSkipKeepsChainOutcomes(t *testing.T) {
	t.Parallel()
	h := newHistory(t, true)
	h.log(commands("RPUSH emptied a", "SADD set a b c d e f g h i j k l m n o p q r s t u v w x y z"))
	bad := h.log(commands("RENAME emptied filled"))
	blocked := chained(3, "BLPOP filled 0", "INCR blocked")
	blocked.Blocked = true
	shared := h.log(blocked, chained(1, "BLPOP filled 0", "INCR acknowledged"),
		chained(2, "INCR before", "BLPOP emptied 0", "INCR stopped"), chained(2, "INCR stopped"), commands("SPOP set 13"))
	h.log(commands("INCR stopped", "INCR stopped", "INCR blocked")) // the commands run again after the wait
	for plan, length := range map[*Plan]int64{new(skip(bad)): 1, {Skip: []Skip{{shared, 6, 6}}}: 0} {
		if notes := h.recovers(*plan, "acknowledged=1 before=1 stopped=2 blocked=1"); strings.Contains(notes, "WARNING") {
			t.Errorf("notes: %s", notes)
		}
		r, err := h.open(*plan)
		must(t, err)
		if got := query(t, r.machine, "LLEN emptied").Int; got != length {
			t.Errorf("got %d elements, want %d", got, length)
		}
		const members = "SORT_RO set ALPHA"
		if got, want := query(t, r.machine, members).Append(nil), query(t, h.machine, members).Append(nil); !bytes.Equal(got, want) {
			t.Errorf("SPOP left %q, originally %q", got, want)
		}
	}

	h.crashIn(bad)
	notes := h.recovers(skip(bad), "before=1")
	if want := fmt.Sprintf("may be lost or applied twice. Affected entries: [%d]", shared); !strings.Contains(notes, want) {
		t.Errorf("notes: %s\nwant: %s", notes, want)
	}
}

// The replay has no memory budget, but must not complete a script that the budget rolled back.
func TestSkipKeepsRollbacks(t *testing.T) {
	t.Parallel()
	h := newHistory(t, true)
	bad := h.log(commands("SET bad 1"))
	const script = "EVAL redis.call('SET',KEYS[1],1);redis.call('SETRANGE','large',70000000,'x') 1 "
	exec := commands(script+"queued", "EVAL redis.call('SET','skipped',1) 0", "SET later 1")
	exec.Atomic = true
	budget := entry.Limits{Steps: 1 << 30, MaxMemory: 500_000, Threshold: 500_000}
	h.logBatch(entry.Batch{Budget: budget, Proposals: []entry.Proposal{commands(script+"plain", "RAFT.FENCE "+script+"fenced"), exec, commands("SET kept 1")}})
	h.recovers(skip(bad), "bad= plain= fenced= queued= skipped= later= kept=1")
}

func TestUntil(t *testing.T) {
	t.Parallel()
	h := newHistory(t, true)
	kept := h.log(commands("SET kept 1"))
	h.log(commands("FLUSHALL"))
	h.log(commands("SET later 1"))
	h.recovers(Plan{Until: 8}, "k4=v k5=") // the snapshot alone
	r, err := OpenRecovery(t.Context(), h.dir, PeerOptions{}, Plan{Until: kept})
	must(t, err)
	_, err = r.Apply()
	r.Close()
	must(t, err)
	after := checkKeys(t, h.dir)
	if got := query(t, after.machine, "EXISTS kept later").Int; got != 1 || after.Report.Last().Index != h.last {
		t.Errorf("%d keys of 1 exist, and the log ends at %d, want %d", got, after.Report.Last().Index, h.last)
	}
}

// A snapshot that includes the bad entry is ignored if the log reaches back far enough.
func TestSkipBeforeNewestSnapshot(t *testing.T) {
	t.Parallel()
	for _, olderSnapshot := range []bool{true, false} {
		h := newHistory(t, olderSnapshot)
		bad := h.log(commands("FLUSHALL"))
		h.log(commands("SET later 1"))
		votes, err := logstore.OpenVote(filepath.Join(h.dir, datadir.VoteFile), oldCluster)
		must(t, err)
		snaps, err := logstore.OpenSnapshots(filepath.Join(h.dir, datadir.SnapshotDir), 2, nil)
		must(t, err)
		must(t, snaps.TrackNewest(votes))
		sink, err := snaps.Create(1, h.last, 4, raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}}}, h.last, nil)
		must(t, err)
		_, err = h.machine.Snapshot().WriteTo(sink)
		must(t, errors.Join(err, sink.Close(), votes.Close()))
		h.recovers(skip(bad), "k0=v k9=v later=1") // also shows that a single voter can be recovered
	}
}

func TestPlanRefusals(t *testing.T) {
	t.Parallel()
	h := newHistory(t, true)
	bad := h.log(commands("SET bad 1"))
	for want, plan := range map[string]Plan{
		"ends at entry 15; recover the node with the longest log": skip(16),
		"--until 16: the log of n1 ends at entry 15":              {Until: 16},
		"cannot roll back further than entry 8":                   skip(8),
		"entry 8 is already compacted into a snapshot":            {Until: 7},
		"entry 15 has 1 command":                                  {Skip: []Skip{{bad, 1, 2}}},
		"already drops that entry":                                {Skip: []Skip{{Index: bad}}, Until: 14},
	} {
		_, err := h.open(plan)
		wantError(t, err, want)
	}

	h.crashIn(bad)
	for _, plan := range []Plan{{}, {Until: bad}, skip(12)} {
		var progress []string
		plan.Progress = func(line string) { progress = append(progress, line) }
		_, err := h.open(plan)
		if refusal, ok := errors.AsType[*poison.Error](err); !ok || refusal.Index != bad || len(progress) != 1 {
			t.Errorf("%+v: got %v after %q, want a refusal before the replay", plan, err, progress)
		}
	}
	h.recovers(Plan{Retry: bad}, "bad=1")
	h.recovers(Plan{Until: bad - 1}, "bad= k9=v")

	writeAddressBook(t, h.dir, map[string]string{"n2": serveReply(t, "-ERR\r\n")})
	_, err := h.open(skip(bad))
	wantError(t, err, "stop all nodes first")
}

func TestSkipUndecodableEntry(t *testing.T) {
	t.Parallel()
	h := newHistory(t, false)
	bad := h.logData([]byte{1, 0, 0})
	_, err := h.open(Plan{})
	wantError(t, err, "check failed")
	h.recovers(skip(bad), "k9=v")
	_, err = h.open(Plan{Skip: []Skip{{Index: bad}, {Index: 2}}})
	wantError(t, err, "an internal Raft entry")
}

func TestParseSkip(t *testing.T) {
	for _, text := range []string{"57", "57.2", "57.2-9"} {
		if s, err := ParseSkip(text); err != nil || s.String() != text {
			t.Errorf("%q: got %v, %v", text, s, err)
		}
	}
	for _, text := range []string{"", "0", "-1", "x", "57.", "57.0", "57.3-2", "57.2-", "57.2.3", "57-58", "99999999999999999999"} {
		if s, err := ParseSkip(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, s)
		}
	}
}

func TestList(t *testing.T) {
	t.Parallel()
	h := newHistory(t, false)
	other := commands("DEL a\x1b[2J")
	other.DB = 3
	first := h.log(commands("SET k private"), other, h.watching("w", "INCR n"))
	large := h.logChunks(commands("SET large private"))
	h.log()
	h.logData([]byte{1, 0, 0})
	list := func(o ListOptions) string {
		t.Helper()
		var out bytes.Buffer
		must(t, List(&out, h.dir, o))
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		for i := range lines {
			lines[i] = strings.Join(strings.Fields(lines[i]), " ")
		}
		return strings.ReplaceAll(strings.Join(lines[1:], "\n"), " 4 2023-11-14T22:13:20.000Z", "")
	}
	const want = `15.1 db0 SET "k" (+1 argument, 7 bytes)
15.2 db3 DEL "a\x1b[2J"
15 db0 WATCH "w"
15 db0 MULTI
15.3 db0 INCR "n"
15 db0 EXEC
16.1 chunk (bytes 0 to 10 of 35, of large command 000000000000000f)
17.1 chunk (bytes 10 to 35 of 35, of large command 000000000000000f)
17.1 db0 SET "large" (+1 argument, 7 bytes)
18 cluster (no commands: advances the clock)
19 4 - - (cannot be decoded: log entry is corrupt: unexpected end of data)`
	if got := list(ListOptions{From: first}); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := list(ListOptions{From: large, To: large, Detail: describe.Values}); !strings.HasSuffix(got, `17.1 db0 SET "large" "private"`) {
		t.Errorf("one entry with values: %s", got)
	}
	if got := list(ListOptions{To: 1}); got != `1 1 - raft (members: "n1", "n2", "n3")` {
		t.Errorf("the first entry: %s", got)
	}
	wantError(t, List(&bytes.Buffer{}, h.dir, ListOptions{From: 99}), "the log contains entries 1 to 19")
}

// The replay has no memory limit, so it must not run what that limit has refused or postponed.
func TestSkipKeepsRefusalsForMemory(t *testing.T) {
	t.Parallel()
	call := func(args ...string) entry.Proposal {
		var c entry.Command
		for _, arg := range args {
			c.Args = append(c.Args, []byte(arg))
		}
		return entry.Proposal{Commands: []entry.Command{c}}
	}
	short := func(h *history, ps ...entry.Proposal) {
		capacity := h.machine.Bytes() + 1<<20
		h.logBatch(entry.Batch{Budget: entry.Limits{Steps: 1 << 40, MaxMemory: 1 << 20, Threshold: capacity, Capacity: capacity}, Proposals: ps})
	}
	pops := func(h *history, key string, blocked bool) (ps []entry.Proposal) {
		h.log(commands("RPUSH list" + strings.Repeat(" "+strings.Repeat("x", 200_000), 8)))
		for range 8 {
			ps = append(ps, entry.Proposal{Waits: true, Blocked: blocked, Commands: call("BLPOP", key, "0").Commands})
		}
		return ps
	}
	fillReplies := func(h *history) {
		for i := range 12 {
			h.log(call("RAFT.IDEMPOTENT", fmt.Sprint(i), "EVAL", "return string.rep('x', 1e5)", "0"))
		}
	}
	for _, tt := range []struct {
		name, check string
		run         func(*history)
	}{
		{"blocking pops", "LLEN list", func(h *history) { short(h, pops(h, "list", false)...) }},
		{"blocked pops", "LLEN new", func(h *history) { short(h, append(pops(h, "new", true), commands("RENAME list new"))...) }},
		{"idempotency key", "GET n", func(h *history) {
			fillReplies(h)
			short(h, commands("RAFT.IDEMPOTENT key INCR n"))
		}},
		{"seed after a session", "SMEMBERS set", func(h *history) {
			fillReplies(h)
			short(h, commands("SADD set 1 2 3 4 5 6 7 8 9 10 11 12", "RAFT.SESSION", "SPOP set 6"))
		}},
		{"library", "GET n", func(h *history) {
			const code = "#!lua name=l\nlocal s = ('x'):rep(8e6) redis.register_function('f', function() redis.call('SET', 'n', #s) end)"
			short(h, call("FUNCTION", "LOAD", code), commands("FCALL f 0"))
		}},
		{"script", "GET n", func(h *history) {
			text := "redis.call('INCR', 'n') --" + strings.Repeat("x", 600_000)
			short(h, call("SCRIPT", "LOAD", text), commands(fmt.Sprintf("EVALSHA %x 0", sha1.Sum([]byte(text)))))
		}},
	} {
		h := newHistory(t, true)
		bad := h.log(commands("SET bad 1"))
		tt.run(h)
		r, err := h.open(skip(bad))
		must(t, err)
		if got, want := query(t, r.machine, tt.check), query(t, h.machine, tt.check); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %s = %v, want %v", tt.name, tt.check, got, want)
		}
	}
}

// A script may write and then return the text of a refusal. The replay must keep its writes.
func TestSkipKeepsScriptsThatImitateRefusals(t *testing.T) {
	t.Parallel()
	h := newHistory(t, true)
	bad, want := h.log(commands("SET bad 1")), "bad="
	for i, text := range []resp.Error{resp.ErrOOM, resp.ErrOOM + "!", resp.ErrExecAbort, fsm.ErrNoScript, resp.ErrSeqTooOld} {
		p := commands(fmt.Sprint("EVAL redis.call('SET',KEYS[1],1)return{err=ARGV[1]} 1 k", i))
		p.Commands[0].Args = append(p.Commands[0].Args, []byte(text))
		h.log(p)
		want += fmt.Sprintf(" k%d=1", i)
	}
	h.recovers(skip(bad), want)
}
