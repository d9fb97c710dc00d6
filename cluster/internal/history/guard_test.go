package history

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/entry"
)

func newGuard(own record) *Guard {
	return &Guard{Tracker: &Tracker{State: &replica.State{ID: "c"}, Tasks: task.NewGroup(nil), Log: slog.New(slog.DiscardHandler), own: own}}
}

func TestCheck(t *testing.T) {
	type s = [4]uint64
	appendIn := func(term uint64) any { return &raft.AppendEntriesRequest{Term: term} }
	for _, c := range []struct {
		name    string
		req     any
		summary []byte
		want    uint64 // the index of the refusal, or 0
	}{
		{"leader replaces the tail", appendIn(6), spans(9, s{3, 1, 15, 30}, s{6, 16, endless, 60}).encode(), 0},
		{"leader lacks committed entries", appendIn(6), spans(9, s{3, 1, 14, 30}, s{6, 15, endless, 60}).encode(), 15},
		{"leader reuses the term of the tail", appendIn(4), spans(9, s{3, 1, 19, 30}, s{4, 20, endless, 41}).encode(), 20},
		{"candidate of this history", &raft.RequestVoteRequest{Term: 6}, spans(0, s{3, 1, 17, 30}).encode(), 0},
		{"candidate of another history", &raft.RequestPreVoteRequest{Term: 9}, spans(0, s{3, 1, 9, 30}, s{8, 10, 50, 80}).encode(), 10},
		{"older leader of this history", &raft.AppendEntriesRequest{Term: 6, PrevLogEntry: 12, PrevLogTerm: 3}, nil, 0},
		{"older leader of another history", &raft.AppendEntriesRequest{Term: 6, PrevLogEntry: 12, PrevLogTerm: 5}, nil, 12},
		{"older leader's snapshot", &raft.InstallSnapshotRequest{Term: 6, LastLogIndex: 14, LastLogTerm: 6}, nil, 14},
	} {
		var got uint64
		err := newGuard(spans(15, s{3, 1, 19, 30}, s{4, 20, 22, 40})).Check("peer", c.req, c.summary)
		if refused, ok := errors.AsType[*refusal](err); ok {
			got, err = refused.index, nil
		}
		if err != nil || got != c.want {
			t.Errorf("%s: got a refusal at %d, %v, want %d", c.name, got, err, c.want)
		}
	}
}

// Two leaders have the same term, and neither has sent an entry yet.
func TestFollowsOneLeaderPerTerm(t *testing.T) {
	g, req := newGuard(record{}), &raft.AppendEntriesRequest{Term: 4}
	for _, id := range []uint64{40, 41, 40} {
		if err := g.Check("peer", req, spans(0, [4]uint64{4, 1, endless, id}).encode()); (err == nil) != (id == 40) {
			t.Errorf("the leader with ID %d got %v, want only the first to be accepted", id, err)
		}
	}
}

func TestOnlyALeaderWithAQuorumForks(t *testing.T) {
	for _, c := range []struct {
		name      string
		term      uint64
		err       error
		hasQuorum bool
		voters    string // of node c; those of leader a are a, b and c
		want      bool
	}{
		{"confirmed", 6, nil, false, "abc", true},
		{"confirmed next to this node's leader", 6, nil, true, "abc", false},
		{"confirmed in a later term", 7, nil, false, "abc", false},
		{"confirmed, and this node's history has gained a voter", 6, nil, false, "abcd", true},
		{"confirmed, but this node's history has gained a majority", 6, nil, false, "abcde", false},
		{"confirmed by voters that were replaced", 6, nil, false, "cde", false},
		{"without a quorum", 0, &transport.RemoteError{Text: "read round failed"}, false, "abc", false},
		{"unreachable, but keeps leading", 0, transport.ErrNotSent, false, "abc", true},
		{"unreachable and removed", 0, transport.ErrNotSent, false, "cde", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			g, got := newGuard(spans(15, [4]uint64{3, 1, 19, 30})), false
			g.Confirm = func(context.Context, string) (uint64, error) { return c.term, c.err }
			g.HasQuorum = func(context.Context, string) bool { return c.hasQuorum }
			g.Voters = func(_ context.Context, id string) ([]string, error) {
				return strings.Split(map[string]string{"a": "abc", "c": c.voters}[id], ""), nil
			}
			g.OnFork = func(string, uint64) { got = true }
			g.Tasks.Go(g.Run)
			for range 30 {
				if g.Check("a", &raft.AppendEntriesRequest{Term: 6}, spans(0, [4]uint64{6, 9, endless, 60}).encode()) == nil {
					t.Errorf("%s: the request was accepted", c.name)
				}
				time.Sleep(time.Second) // simulated
			}
			g.Tasks.Cancel()
			if g.Tasks.Wait(); got != c.want {
				t.Errorf("%s: forked = %v, want %v", c.name, got, c.want)
			}
		})
	}
}

// The saved record counts only as far as the stores agree with it.
func TestOpen(t *testing.T) {
	type s = [4]uint64
	logs := raft.NewInmemStore()
	for i, e := range []raft.Log{{Term: 3}, {Term: 4, Type: raft.LogNoop}, {Term: 4}, {Term: 4}} {
		e.Index, e.Data = uint64(10+i), entry.Append(nil, &entry.Batch{Version: 1, ID: uint64(100 + i)})
		if err := logs.StoreLog(&e); err != nil {
			t.Fatal(err)
		}
	}
	first, last := logstore.EntryID{Index: 10, Term: 3}, logstore.EntryID{Index: 13, Term: 4}
	rebuilt := spans(10, s{3, 10, 10, 0}, s{4, 11, 13, 102})
	for _, c := range []struct {
		name        string
		saved, want record
		snapshot    logstore.EntryID
	}{
		{"missing", record{}, rebuilt, first},
		{"older than the snapshot", spans(5, s{2, 1, 5, 20}), spans(10, s{2, 1, 5, 20}, s{3, 10, 10, 0}, s{4, 11, 13, 102}), first},
		{"ends with a no-op", spans(11, s{3, 1, 10, 30}, s{4, 11, 11, 0}), spans(11, s{3, 1, 10, 30}, s{4, 11, 13, 102}), first},
		{"longer than the log", spans(20, s{3, 1, 10, 30}, s{4, 11, 20, 102}), spans(13, s{3, 1, 10, 30}, s{4, 11, 13, 102}), first},
		{"of another log", spans(12, s{3, 1, 10, 30}, s{4, 11, 12, 7}), rebuilt, first},
		{"of another log, with later terms", spans(14, s{3, 1, 12, 30}, s{5, 13, 14, 7}), rebuilt, first},
		{"missing, and the snapshot covers the log", record{}, spans(13, s{3, 10, 10, 0}, s{4, 11, 13, 102}), last},
	} {
		dir, err := datadir.Open(t.TempDir(), "node")
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()
		file, _, err := dir.OpenHistory(dir.Identity().Cluster)
		if err != nil {
			t.Fatal(err)
		}
		err = file.Save(dir.Identity().Cluster, c.saved.encode(), false)
		file.Close()
		tracker := &Tracker{State: &replica.State{Dir: dir}, Log: slog.New(slog.DiscardHandler)}
		tracker.Init()
		if err := errors.Join(err, tracker.Open(logs, c.snapshot)); err != nil {
			t.Fatal(err)
		}
		if tracker.Close(); string(tracker.Summary()) != string(c.want.encode()) {
			t.Errorf("%s: got %+v, want %+v", c.name, tracker.own, c.want)
		}
	}
}
