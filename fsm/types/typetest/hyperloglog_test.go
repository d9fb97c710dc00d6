package typetest_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// A cardinality cached by Redis is used until the string changes.
func TestCachedCardinality(t *testing.T) {
	our := cmdtest.NewStore(2)
	our.Do("PFADD", "h", "a", "b", "c")
	our.Do("SETRANGE", "h", "8", "\x2a\x00\x00\x00\x00\x00\x00\x00")
	before := our.Do("GET", "h")
	for _, tt := range []struct{ line, want string }{
		{"PFCOUNT h", ":42"},
		{"PFADD h a", ":0"},
		{"PFCOUNT h", ":42"},
		{"PFCOUNT h h", ":3"},
		{"PFDEBUG TODENSE h", ":1"},
		{"PFCOUNT h", ":42"},
		{"PFADD h d", ":1"},
		{"PFCOUNT h", ":4"},
	} {
		if got := string(our.Do(strings.Split(tt.line, " ")...)); got != tt.want+"\r\n" {
			t.Errorf("%s: %q, want %q", tt.line, got, tt.want)
		}
	}
	our.Do("PFADD", "g", "a", "b", "c")
	our.Do("PFCOUNT", "g")
	if after := our.Do("GET", "g"); bytes.Equal(after, before) || !bytes.Contains(after, []byte("\x00\x80")) {
		t.Errorf("a read wrote: %q", after)
	}
}
