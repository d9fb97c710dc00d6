//go:build nightly

package fsm

import (
	"io"
	"runtime/debug"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// TestHugeMembersLoad stores a maximum-length argument everywhere one can go. The snapshot part is
// longer still, because it includes lengths and other arguments.
func TestHugeMembersLoad(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(10))
	huge := make([]byte, resp.MaxBulk)
	for _, lines := range [][]string{
		{"SET HUGE v"}, {"HSET k f HUGE"}, {"HSET k HUGE v"}, {"SADD k HUGE"}, {"ZADD k 1 HUGE"}, {"RPUSH k HUGE"},
		{"XADD k 1-1 f HUGE"}, {"XADD k 1-1 HUGE v"}, {"XGROUP CREATE k HUGE 0 MKSTREAM"},
		{"XGROUP CREATE k g 0 MKSTREAM", "XGROUP CREATECONSUMER k g HUGE"},
	} {
		t.Run(lines[len(lines)-1], func(t *testing.T) {
			defer debug.FreeOSMemory()
			r, cmds := newRig(t), writes(lines...)
			for _, c := range cmds {
				for i := range c.Args {
					if string(c.Args[i]) == "HUGE" {
						c.Args[i] = huge
					}
				}
			}
			if reply := r.apply(entry.Proposal{Commands: cmds})[0]; r.m.Bytes() < resp.MaxBulk {
				t.Fatalf("not stored: %.100s", reply)
			}
			s := r.m.Snapshot()
			if _, err := s.WriteValidated(io.Discard); err != nil {
				t.Fatal(err)
			}
			read, write := io.Pipe()
			defer read.Close()
			go func() {
				_, err := s.WriteTo(write)
				write.CloseWithError(err)
			}()
			restored := New()
			if err := restored.Restore(read); err != nil {
				t.Fatal(err)
			}
			if restored.Bytes() != r.m.Bytes() || restored.Digest() != s.Digest() {
				t.Error("the restored Machine differs")
			}
		})
	}
}
