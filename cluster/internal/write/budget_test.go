package write

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
)

func TestWriteDelay(t *testing.T) {
	const rate = 1000 * copiedPage
	for _, tt := range []struct {
		commands, size int
		want           time.Duration
	}{
		{0, 0, 0},
		{10, 1, 10 * time.Millisecond},
		{1, 100 * copiedPage, 100 * time.Millisecond},
		{5000, 1, maxWriteDelay},
	} {
		var p entry.Proposal
		for range tt.commands {
			p.Commands = append(p.Commands, entry.Command{Args: [][]byte{make([]byte, tt.size)}})
		}
		if got := writeDelay([]entry.Proposal{p}, rate).Round(time.Millisecond); got != tt.want {
			t.Errorf("%d commands of %d bytes: got %v, want %v", tt.commands, tt.size, got, tt.want)
		}
	}
}
