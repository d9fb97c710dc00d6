// Package hashtag puts keys into chosen slots.
package hashtag

import (
	"strconv"
	"sync"

	"github.com/raftkv/raftkv/resp"
)

// For returns a hash tag for a slot: a number in braces.
func For(slot int) string { return "{" + strconv.Itoa(numbers()[slot]) + "}" }

var numbers = sync.OnceValue(func() []int {
	bySlot := make([]int, resp.Slots)
	for n, missing := 1, len(bySlot); missing > 0; n++ {
		if slot := resp.Slot(strconv.Itoa(n)); bySlot[slot] == 0 {
			bySlot[slot] = n
			missing--
		}
	}
	return bySlot
})
