package export

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"
)

// chunkedFile is a file written in several chunks.
type chunkedFile []string

func (p chunkedFile) WriteTo(w io.Writer) (size int64, err error) {
	for i := 0; i < len(p) && err == nil; i++ {
		_, err = io.WriteString(w, p[i])
		size += int64(len(p[i]))
	}
	return size, err
}

// While the file is being measured, a newline is sent every second, and a disconnect stops the
// measurement.
func TestKeepAlive(t *testing.T) {
	var sent strings.Builder
	var clock time.Time
	ctx, leave := context.WithCancel(t.Context())
	k := &keepAlive{ctx: ctx, w: &sent, now: func() time.Time {
		clock = clock.Add(time.Second / 2)
		return clock
	}}
	file := chunkedFile{"a", "b", "c", "d", "e"}
	if err := sendWithLength(k, file); err != nil || sent.String() != "\n\n$5\r\nabcde" {
		t.Errorf("%q, %v", sent.String(), err)
	}
	sent.Reset()
	leave()
	if err := sendWithLength(k, file); err == nil || strings.Contains(sent.String(), "$") {
		t.Errorf("after the client has left: %q, %v", sent.String(), err)
	}
}
