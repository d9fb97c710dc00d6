//go:build nightly

package str_test

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// TestHugeBitmap exercises the highest valid bit offset.
func TestHugeBitmap(t *testing.T) {
	our := cmdtest.NewStore(2)
	for _, tt := range []struct{ line, want string }{
		{"SETBIT k 4294967295 1", ":0"},
		{"SETBIT k 4294967296 1", "-" + string(resp.ErrBitOffset)},
		{"STRLEN k", ":536870912"},
		{"GETBIT k 4294967295", ":1"},
		{"BITCOUNT k", ":1"},
		{"BITCOUNT k 1 -2 BIT", ":0"},
		{"BITPOS k 1", ":4294967295"},
		{"BITPOS k 1 -8 -1 BIT", ":4294967295"},
		{"BITOP NOT k k", ":536870912"},
		{"BITCOUNT k", ":4294967295"},
		{"BITPOS k 0", ":4294967295"},
		{"BITPOS k 0 0 -2 BIT", ":-1"},
		{"BITFIELD k GET u9 4294967288", "*1\r\n:508"}, // seven ones, a zero, and one bit past the end
		{"BITFIELD k SET u8 4294967289 1", "-" + string(resp.ErrStringTooLong)},
		{"BITFIELD k SET u8 4294967288 7", "*1\r\n:254"},
		{"STRLEN k", ":536870912"},
	} {
		if got := string(our.Do(strings.Split(tt.line, " ")...)); got != tt.want+"\r\n" {
			t.Errorf("%s: %q, want %q", tt.line, got, tt.want)
		}
	}
}
