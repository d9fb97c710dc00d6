package hash

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// TestRandomFieldsLimit checks that an oversized reply is rejected.
func TestRandomFieldsLimit(t *testing.T) {
	v := keyspace.New(datatype.NewTable(Type()).Storage(), [16]byte{}).View(0, keyspace.Instant{})
	h := View{v, New(v.ScratchWorkspace())}
	h.m.Set(Field{Name: []byte("f"), Value: bytes.Repeat([]byte("v"), 1000)}, 0, LimitsAt(v))
	for count, want := range map[int64]error{-2: nil, -12: resp.Error(resp.ErrReplyTooLong), -1 << 62: resp.ErrReplyTooLong} {
		var w resp.Writer
		if got := randomFields(v, h, count, fieldWriter{&w, true, 10_000}); got != want || w.Mark() > 20_000 {
			t.Errorf("%d: %v, %d bytes", count, got, w.Mark())
		}
	}
	if err := randomFields(v, h, -5, fieldWriter{nil, true, 10_000}); err != nil {
		t.Error(err)
	}
}
