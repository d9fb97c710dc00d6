package workmem

import "testing"

// fullHeap refuses every claim, and counts the calls.
type fullHeap struct{ claims, paced, overdrafts int }

func (h *fullHeap) Claim(int64) bool { h.claims++; return false }
func (*fullHeap) Unclaim(int64)      {}
func (h *fullHeap) Pace()            { h.paced++ }

// Overdraws leaves space for the copies of 4 MiB of replies.
func (h *fullHeap) Overdraws(n int64) bool { h.overdrafts++; return n > (ReplyCopies-1)*4*Ordinary }

func TestRepliesOfAnEntryAddUp(t *testing.T) {
	const size = Ordinary + 1
	heap := new(fullHeap)
	m := Meter{Heap: heap}
	for entry := range 2 {
		m.BeginEntry()
		for i := range 10 {
			if got, want := m.KeepReply(size), i < 3; got != want {
				t.Errorf("entry %d, reply %d: got %v, want %v", entry, i, got, want)
			}
		}
		if !m.KeepReply(minDropped - 1) {
			t.Error("a short reply was dropped")
		}
	}
	if heap.overdrafts != 8 {
		t.Errorf("got %d checks of the heap, want 4 in each entry", heap.overdrafts)
	}
}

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

func TestCommandThatMustRunBacksOffAFullHeap(t *testing.T) {
	const steps = 34
	heap := new(fullHeap)
	m := Meter{Heap: heap, Required: true}
	for range steps {
		if !m.Allocate(Ordinary) {
			t.Fatal("the command was refused")
		}
	}
	if heap.claims != 2 || heap.paced != steps-2 {
		t.Errorf("got %d claims and %d calls of Pace, want 2 and %d", heap.claims, heap.paced, steps-2)
	}
}
