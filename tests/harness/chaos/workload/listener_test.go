//go:build linux

package workload

import (
	"net"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/support/respclient"
)

// An expired subscription still counts the messages that had already arrived.
func TestUnreadMessagesCount(t *testing.T) {
	conn, other := net.Pipe()
	other.Close()
	for _, end := range []any{"PONG", []any{"pong", ""}, nil} {
		w := &wire{conn: respclient.New(conn, 0), frames: make(chan frame, 4)}
		for _, reply := range []any{[]any{"smessage", "c", "one"}, []any{"message", "c", "two"}, end, []any{"message", "c", "late"}} {
			w.frames <- frame{reply: reply}
		}
		if got := unread(w); !slices.Equal(got, []string{"one", "two"}) {
			t.Errorf("up to %v: %q", end, got)
		}
	}
}
