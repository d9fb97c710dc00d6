package stream

import (
	"testing"

	"github.com/raftkv/raftkv/resp"
)

func TestRangeStopsAtTheWritersLimit(t *testing.T) {
	const limit = 1000
	w := resp.NewWriter(2, nil)
	w.Limit(limit)
	writeRange(w, filled(10_000), idRange{end: MaxID}, 0)
	if got := len(w.Bytes()); !w.Over() || got > 2*limit {
		t.Errorf("got %d bytes and over = %v, want at most %d and true", got, w.Over(), 2*limit)
	}
}
