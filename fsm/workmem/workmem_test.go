package workmem

import "testing"

// fullHeap refuses every claim, and counts the calls.
type fullHeap struct{ claims, paced int }

func (h *fullHeap) Claim(int64) bool { h.claims++; return false }
func (*fullHeap) Unclaim(int64)      {}
func (h *fullHeap) Pace()            { h.paced++ }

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
