package shipper

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/archive"
)

func TestReplacedHistoryKeepsOnlyItsFinalState(t *testing.T) {
	for cause, pruned := range map[system.Cause]bool{system.CausePromote: true, system.CauseRecover: true, system.CauseRestore: false} {
		synctest.Test(t, func(t *testing.T) {
			b := newBucket()
			old := newSim(t, "a1", b)
			old.start().write(70 * time.Second)
			old.nodes[0].Close()
			before := old.listing(old.nodes[0])
			if len(before.Bases) < 2 {
				t.Fatalf("got %d bases, want several", len(before.Bases))
			}

			s := newSim(t, "b1", b)
			s.keepFor = 3 * time.Minute
			s.start().nodes[0].m.SetTimeline(system.Timeline{}.Branch(system.Branch{Cluster: s.id, Parent: old.id, Cause: cause, Time: time.Now().UnixMilli()}))
			time.Sleep(s.keepFor - 10*time.Second)
			if got := old.listing(old.nodes[0]); len(got.Bases) != len(before.Bases) || len(got.Segments) != len(before.Segments) {
				t.Errorf("%s: files were removed within the retention", cause)
			}
			time.Sleep(3 * time.Minute)
			after := old.listing(old.nodes[0])
			if got := len(after.Bases) == 1 && len(after.Segments) < len(before.Segments); got != pruned {
				t.Errorf("%s: got %d bases and %d segments, want pruned = %v", cause, len(after.Bases), len(after.Segments), pruned)
			}
			head, err := archive.ReadHead(t.Context(), after.Store, old.id)
			must(t, err)
			r, err := after.Replay(t.Context(), archive.Target{}, nil, func(archive.Point) {})
			must(t, err)
			if gaps := after.Gaps(head.Oldest); len(gaps) > 0 || r.At.Index != old.state.Applied().Index {
				t.Errorf("%s: got the gaps %v and index %d, want none and %d", cause, gaps, r.At.Index, old.state.Applied().Index)
			}
		})
	}
}
