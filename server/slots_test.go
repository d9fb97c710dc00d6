package server

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/session"
)

const (
	movedKeyA = "-MOVED 15495 127.0.0.1:7002\r\n"
	movedKeyD = "-MOVED 11298 127.0.0.1:7002\r\n"
)

// sourceGroup is a home group that moves the upper half of the slots to g2. That includes the keys a and d,
// but not b.
type sourceGroup struct {
	*testServer
	// race holds a function to wrap the next Submit, Wait or ReadBarrier, which follows the session's own check.
	race chan func(proceed func())
}

func newSourceGroup(t *testing.T, wait time.Duration) *sourceGroup {
	s := &sourceGroup{newTestServer(t, func(o *Options) { o.LeaderWait = wait }), make(chan func(func()), 1)}
	s.setReplicator(racingLog{s.fake, s.race})
	step := shard.Step{Op: shard.Configure, Map: shard.Initial("test").Map}
	step.Map.Revision = 1
	step.Map.Put(shard.Group{Name: "g2", ID: "other"})
	leader := shard.Node{ID: "node1", RESP: "127.0.0.1:7002", Outside: "127.0.0.1:17002"}
	step.Map.Peers = []shard.Peer{{Name: "g2", ID: "other", Term: 1, Leader: leader.ID, Nodes: []shard.Node{leader}}}
	s.commit(system.ClusterInit("test"), system.ClusterVersion(feature.Newest),
		system.SettingsSet(system.Value{Name: system.CrossSlot, N: system.CrossSlotRefuse}), step.Command())
	return s
}

func (s *testServer) commit(cmds ...entry.Command) {
	for _, c := range cmds {
		if reply, err := pipeline.SubmitSystem(racingLog{fake: s.fake}, c); string(reply) != "+OK\r\n" {
			s.t.Errorf("%.200q: got %q, %v", c.Args, reply, err)
		}
	}
}

func (s *sourceGroup) advance(ops ...shard.Op) {
	for _, op := range ops {
		step := shard.Step{Op: op, Move: shard.Move{ID: 1, Slots: shard.Range{First: 8192, Last: 16383}, Target: "g2"}}
		s.commit(step.Command())
	}
}

func (s *sourceGroup) move() { s.advance(shard.Open, shard.Freeze, shard.Give, shard.Done) }

// A lagging follower must not publish in a group that has given the channel's slot away.
func TestFollowerBehindAMovePublishesNothing(t *testing.T) {
	s := newSourceGroup(t, time.Minute)
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	s.setReplicator(behind{s.fake, sync.OnceFunc(s.move)})
	s.dial().roundTrip("SPUBLISH a m\r\nSPUBLISH b m\r\n", movedKeyA+":0\r\n")
}

type racingLog struct {
	*fake
	race chan func(proceed func())
}

func (l racingLog) around(proceed func()) {
	select {
	case wrap := <-l.race:
		wrap(proceed)
	default:
		proceed()
	}
}

func (l racingLog) Submit(ps []api.Proposal) {
	ps[0].Forward = ps[0].Forward || ps[0].System // a follower applies the steps too
	l.around(func() { l.fake.Submit(ps) })
}

func (l racingLog) Wait(p api.Proposal) (cancel func()) {
	l.around(func() { cancel = l.fake.Wait(p) })
	return cancel
}

func (l racingLog) ReadBarrier(ctx context.Context) (now int64, err error) {
	l.around(func() { now, err = l.fake.ReadBarrier(ctx) })
	return now, err
}

func TestSlotsAreRedirectedOneByOne(t *testing.T) {
	s := newSourceGroup(t, time.Minute)
	s.move()
	c := s.dial()
	c.roundTrip("SET a 1\r\nINCR b\r\nGET d\r\nINCR b\r\nWATCH a\r\nBLPOP a 0\r\nRAFT.READ LOCAL GET a\r\n",
		movedKeyA+":1\r\n"+movedKeyD+":2\r\n"+movedKeyA+movedKeyA+movedKeyA)
	c.roundTrip("MULTI\r\nSET a 1\r\nEXEC\r\n", "+OK\r\n"+movedKeyA+"-"+string(resp.ErrExecAbort)+"\r\n")
	_, err := s.shared.NewLocal().Do(t.Context(), "default", []byte("GET"), []byte("a"))
	if moved, ok := errors.AsType[*api.MovedError](err); !ok || moved.Group != "g2" {
		t.Errorf("Local.Do: got %v, want a MovedError", err)
	}

	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c.roundTrip("SET b 1\r\nSET a 1\r\nREADONLY\r\nGET d\r\nGET b\r\n", "-MOVED 3300 127.0.0.1:6380\r\n"+movedKeyA+"+OK\r\n"+movedKeyD+"$1\r\n2\r\n")
	s.dialAt(session.Port{Outside: true}).roundTrip("SET a 1\r\n", "-MOVED 15495 127.0.0.1:17002\r\n")
}

func (s *sourceGroup) dialAt(p session.Port) *client {
	ln := listen(s.t)
	go s.ServeAt(p, ln)
	return (&testServer{addr: ln.Addr().String(), t: s.t}).dial()
}

func TestPlainClientIsNeverRedirected(t *testing.T) {
	s := newSourceGroup(t, 50*time.Millisecond)
	s.move()
	const unreachable = "-CLUSTERDOWN No node of group g2 answers\r\n"
	s.dialAt(session.Port{Mode: session.Standalone}).roundTrip("SET a 1\r\nINCR b\r\nWATCH d\r\nDBSIZE\r\n", unreachable+":1\r\n"+unreachable+unreachable)
}

func TestSlotLeavesAfterTheCheck(t *testing.T) {
	for send, want := range map[string]string{
		"INCR b\r\nINCR a\r\nPING\r\nGET d\r\nINCR b\r\n": ":1\r\n" + movedKeyA + "+PONG\r\n" + movedKeyD + ":2\r\n",
		"GET b\r\nGET a\r\nEXISTS b\r\n":                  "$-1\r\n" + movedKeyA + ":0\r\n",
		"MULTI\r\nINCR a\r\nPING\r\nEXEC\r\n":             "+OK\r\n+QUEUED\r\n+QUEUED\r\n" + movedKeyA,
		"MULTI\r\nGET a\r\nEXEC\r\n":                      "+OK\r\n+QUEUED\r\n" + movedKeyA,
		"MULTI\r\nGET a\r\nFLUSHDB\r\nEXEC\r\n":           "+OK\r\n+QUEUED\r\n+QUEUED\r\n" + movedKeyA,
		"WATCH a\r\n":                                     movedKeyA,
		"BLPOP a 0\r\n":                                   movedKeyA,
	} {
		s := newSourceGroup(t, time.Minute)
		s.race <- func(proceed func()) {
			s.move()
			proceed()
		}
		s.dial().roundTrip(send, want)
	}
}

func TestSlotKeepsItsOrderAfterACanceledFreeze(t *testing.T) {
	s := newSourceGroup(t, time.Minute)
	c := s.dial()
	for _, tt := range [][2]string{
		{"INCR a\r\nGET a\r\nINCR b\r\nMULTI\r\nINCR a\r\nEXEC\r\nGET b\r\n", ":1\r\n$1\r\n1\r\n:1\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n$1\r\n1\r\n"},
		{"INCR a\r\nFLUSHALL\r\nRPUSH d x\r\nDBSIZE\r\n", ":3\r\n+OK\r\n:1\r\n:1\r\n"},
		{"BLPOP d 0\r\n", "*2\r\n$1\r\nd\r\n$1\r\nx\r\n"},
	} {
		s.race <- func(proceed func()) {
			s.advance(shard.Open, shard.Freeze)
			proceed()
			s.advance(shard.Cancel)
		}
		c.roundTrip(tt[0], tt[1])
	}
}

func TestSlotWaitsForTheMove(t *testing.T) {
	s := newSourceGroup(t, time.Minute)
	writer, other := s.dial(), s.dial()
	s.advance(shard.Open, shard.Freeze)
	writer.send("INCR a\r\n")
	other.roundTrip("GET a\r\nINCR b\r\n", "$-1\r\n:1\r\n")
	s.advance(shard.Give)
	other.send("FLUSHALL\r\n")
	s.dial().roundTrip("INCR b\r\n", ":2\r\n")
	s.advance(shard.Done)
	writer.expect(movedKeyA)
	other.expect("+OK\r\n")
}

func TestSlotOfAStalledMove(t *testing.T) {
	s := newSourceGroup(t, time.Millisecond)
	s.advance(shard.Open, shard.Freeze, shard.Give)
	s.dial().roundTrip("GET a\r\nINCR b\r\n",
		"-CLUSTERDOWN The move of slots 8192-16383 from group home to group g2 has stalled; see RAFT.GROUP LIST\r\n:1\r\n")
}

func TestSlotLeavesABlockedReaderOnAFollower(t *testing.T) {
	s := newSourceGroup(t, time.Minute)
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	c := s.dial()
	c.send("READONLY\r\nXREAD BLOCK 0 STREAMS a $\r\n")
	until(t, "the client to block", func() bool { return s.blockedClients() == 1 })
	s.move()
	c.expect("+OK\r\n" + movedKeyA)
}

func TestCrossSlotCountsWhatItWouldRefuse(t *testing.T) {
	s := newTestServer(t)
	(&sourceGroup{testServer: s}).commit(system.ClusterInit("test"), system.ClusterVersion(feature.Newest))
	run := func(lines string) string {
		c := s.dial()
		defer c.conn.Close()
		c.send(strings.ReplaceAll(lines, "; ", "\r\n") + "\r\nECHO end\r\n")
		c.readUntil("$3\r\nend\r\n")
		return c.seen.String()
	}
	for _, tt := range []struct {
		lines, name string
		want        resp.Error
	}{
		{"MGET a b", "mget", resp.ErrCrossSlot},
		{"RAFT.FENCE DEL a b", "del", resp.ErrCrossSlot},
		{"BLPOP a b 0.001", "blpop", resp.ErrCrossSlot},
		{"WATCH a b", "watch", resp.ErrCrossSlot},
		{"MULTI; GET a; DEL b; EXEC", "exec", resp.ErrCrossSlot},
		{"MULTI; DEL a b; EXEC", "exec", resp.ErrExecAbort},
		{"WATCH a; MULTI; DEL b; EXEC", "exec", resp.ErrCrossSlot},
		{"SWAPDB 0 1", "swapdb", resp.ErrClusterSwapDB},
		{"SORT a STORE b", "sort", resp.ErrCrossSlot},
		{"SORT a BY *{a}", "sort", resp.ErrSortBySlot},
		{"SORT a BY a*", "sort", resp.ErrSortBySlot},
		{"SORT_RO a GET # GET {b}*", "sort_ro", resp.ErrSortGetSlot},
		{`EVAL "redis.call('del','b')" 2 a b`, "eval", resp.ErrCrossSlot},
		{`EVAL "redis.call('del','b')" 1 a`, "eval", resp.ErrScriptCrossSlot},
		{`EVAL_RO "redis.call('get','b')" 1 a`, "eval_ro", resp.ErrScriptCrossSlot},
		{`EVAL "redis.call('spublish','b','x')" 1 a`, "eval", resp.ErrScriptCrossSlot},
		{`EVAL "redis.call('sort','a','get','*')" 1 a`, "eval", resp.ErrSortGetSlot},
		{`EVAL "redis.call('del','a')" 0`, "eval", resp.ErrScriptNoSlot},
		{`EVAL "redis.call('flushall')" 1 a`, "eval", resp.ErrScriptFlush},
		{lines: "DEL a {a}x; DEL b; SORT a BY nosort GET # GET x{a}*->f STORE {a}y; MULTI; GET a; FLUSHDB; EXEC"},
		{lines: `EVAL "redis.call('del','{a}undeclared')" 1 a; EVAL "redis.call('time')" 0`},
	} {
		want := "cross_slot_calls:0\r\n"
		if tt.want != "" {
			want = "crossslotstat_" + tt.name + ":calls=1\r\ncross_slot_calls:1\r\n"
		}
		if got := run("CONFIG SET cross-slot count; " + tt.lines + "; INFO cluster"); !strings.Contains(got, want) || strings.Contains(got, "\n-") {
			t.Errorf("count: %s: got %q, want no error and %q", tt.lines, got, want)
		}
		if got := run("CONFIG SET cross-slot refuse; " + tt.lines); strings.Contains(got, "\n-"+string(tt.want)) != (tt.want != "") {
			t.Errorf("refuse: %s: got %q, want error %q", tt.lines, got, tt.want)
		}
	}
}
