package list

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Undo reverts random changes.
func TestUndo(t *testing.T) {
	rnd := rand.New(rand.NewPCG(4, 4))
	l, log := &List{}, &dict.UndoLog{}
	value := func() []byte { return fmt.Append(make([]byte, rnd.IntN(10)*rnd.IntN(600)), rnd.IntN(9)) }
	change := func() {
		from := rnd.IntN(l.Len() + 1)
		switch n := rnd.IntN(60); {
		case n == 0:
			l.Delete(from, l.Len())
		case n < 5:
			l.Remove(value(), rnd.IntN(8)-1, n%2 == 0)
		case n < 10:
			l.Delete(from, min(l.Len(), from+rnd.IntN(9)))
		case n < 30 && from < l.Len():
			l.Set(from, value())
		default:
			l.Insert(from, value())
		}
	}
	contents := func() (all []string) {
		l.Ascend(0, func(v []byte) bool {
			all = append(all, string(v))
			return true
		})
		return append(all, fmt.Sprint(l.Len(), l.Size()))
	}
	for round := range tier.Size(40, 200) {
		for range rnd.IntN(100) {
			change()
		}
		before := contents()
		log.Begin()
		if l.Track(log); round%2 == 0 {
			log.Charge(17 << 20) // make the log large
		}
		for range rnd.IntN(100) {
			change()
		}
		if log.Undo(); !slices.Equal(contents(), before) {
			t.Fatalf("round %d: the list differs after Undo", round)
		}
	}
}
