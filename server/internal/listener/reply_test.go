package listener

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/tidwall/redcon"
)

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestRepliesArriveWhole(t *testing.T) {
	for _, tt := range []struct {
		size, writes int
		parked       bool
	}{
		{size: 5, writes: 1},
		{size: 5, writes: 1, parked: true},
		{size: maxOwnWrite + 1, writes: 1},
		{size: 2*maxPooledWrite + 1, writes: 3},
	} {
		var got bytes.Buffer
		writes := 0
		w := replyWriter{socket: writerFunc(func(b []byte) (int, error) { writes++; return got.Write(b) })}
		if !tt.parked {
			w.own = redcon.NewWriter(w.socket)
		}
		want := bytes.Repeat([]byte("0123456"), tt.size)[:tt.size]
		if n, err := w.Write(want); n != tt.size || err != nil || !bytes.Equal(got.Bytes(), want) || writes != tt.writes {
			t.Errorf("%+v: got %d, %v, with %d bytes in %d writes", tt, n, err, got.Len(), writes)
		}
	}
}

// A pooled writer that has failed for one client must not fail for the next, or send it the first client's reply.
func TestFailureStaysWithItsClient(t *testing.T) {
	broken := replyWriter{socket: writerFunc(func([]byte) (int, error) { return 0, io.ErrClosedPipe })}
	if _, err := broken.Write([]byte("secret")); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want %v", err, io.ErrClosedPipe)
	}
	var got bytes.Buffer
	healthy := replyWriter{socket: &got}
	if _, err := healthy.Write([]byte("+OK")); err != nil || got.String() != "+OK" {
		t.Errorf("got %q, %v; want +OK", got.String(), err)
	}
}
