package workmem

import "testing"

// fullHeap refuses every claim, and counts the calls of Pace.
type fullHeap struct{ paced int }

func (*fullHeap) Claim(int64) bool { return false }
func (*fullHeap) Unclaim(int64)    {}
func (h *fullHeap) Pace()          { h.paced++ }

func TestOrdinaryReplyIsPacedButNotRefused(t *testing.T) {
	heap := new(fullHeap)
	m := Meter{Heap: heap}
	if granted := m.GrowReply(Ordinary); !granted || heap.paced != 1 {
		t.Errorf("granted %v after %d calls of Pace, want true after 1", granted, heap.paced)
	}
	if m.GrowReply(Ordinary + 1) {
		t.Error("a larger reply was granted")
	}
}
