package logstore

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestRequestBeforeCompactedLog(t *testing.T) {
	entries := func(from, to uint64) (es []*raft.Log) {
		for i := from; i <= to; i++ {
			es = append(es, &raft.Log{Index: i, Term: 1})
		}
		return es
	}
	logs, err := Bolt.Create(t.TempDir(), "11111111-2222-3333-4444-555555555555")
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()
	r := &ReconciledLog{Store: logs}
	r.base.Store(&EntryID{})
	if err := r.StoreLogs(entries(1, 8)); err != nil {
		t.Fatal(err)
	}
	if err := r.DeleteRange(1, 5); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ prev, last, wantPrev, wantEntries, wantCommit uint64 }{
		{0, 9, 0, 4, 9}, {3, 9, 0, 4, 9}, {5, 9, 0, 4, 9}, {6, 9, 6, 3, 9}, {1, 4, 0, 0, 4},
	} {
		req := &raft.AppendEntriesRequest{PrevLogEntry: tt.prev, PrevLogTerm: 1, Entries: entries(tt.prev+1, tt.last), LeaderCommitIndex: 20}
		if r.AdjustRequest(req); req.PrevLogEntry != tt.wantPrev || uint64(len(req.Entries)) != tt.wantEntries || req.LeaderCommitIndex != tt.wantCommit {
			t.Errorf("%+v: got previous entry %d, %d entries, commit index %d", tt, req.PrevLogEntry, len(req.Entries), req.LeaderCommitIndex)
		}
	}
}
