package keycost

import (
	"fmt"
	"testing"
)

// A key that becomes hot late is found among many more keys than the summary holds.
func TestSummaryIsBounded(t *testing.T) {
	var s summary
	const keys = 10 * maxTracked
	for i := range keys {
		s.add(fmt.Append(nil, "cold", i), int64(10+i%50))
		if i >= keys/2 && i%64 == 0 {
			s.add([]byte("hot"), 20)
		}
	}
	const want = keys / 2 / 64 * 20
	if got := s.top(1)[0]; got.Name != "hot" || got.Weight > want || got.Weight < want*9/10 || len(s.keys) > maxTracked {
		t.Errorf("got %+v among %d keys, want a weight of about %d", got, len(s.keys), want)
	}
}
