package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

// The commit index sent to followers never exceeds the leader's durable index, with or without a
// pipeline.
func TestCommitIndexIsLoweredToWhatIsDurable(t *testing.T) {
	_, n1, n2 := pair(t, func(n *Transport) { n.cfg.Durable = func(index uint64) uint64 { return min(index, 1) } })
	f := follow(t, n2)
	for name, send := range map[string]func(*raft.AppendEntriesRequest) error{
		"alone": func(req *raft.AppendEntriesRequest) error {
			return n1.Raft().AppendEntries("node2", "node2", req, new(raft.AppendEntriesResponse))
		},
		"in a pipeline": func(req *raft.AppendEntriesRequest) error {
			p := pipe(t, n1)
			if _, err := p.AppendEntries(req, new(raft.AppendEntriesResponse)); err != nil {
				return err
			}
			return next(t, p).Error()
		},
	} {
		if err := send(&raft.AppendEntriesRequest{Term: 1, Entries: entries(1, 1), LeaderCommitIndex: 2}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := f.last().(*raft.AppendEntriesRequest); got.LeaderCommitIndex != 1 || len(got.Entries) != 2 {
			t.Errorf("%s: got commit index %d and %d entries, want 1 and 2", name, got.LeaderCommitIndex, len(got.Entries))
		}
	}
}
