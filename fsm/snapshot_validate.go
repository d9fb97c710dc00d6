package fsm

import (
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/raftkv/raftkv/fsm/snapshot"
)

// ErrUnloadable means that Restore would reject a snapshot that was just written. It indicates a
// bug, because every state that Apply can reach must be loadable.
var ErrUnloadable = errors.New("this state would not load from its snapshot")

// WriteValidated writes the snapshot for storage: compressed, if the cluster version allows it, so
// replicas may write different bytes. n is the size before compression.
//
// It runs Restore's checks on the bytes as they are written, without building a second state. If a
// check fails, the error wraps ErrUnloadable. After any error, the caller must discard the output.
func (s *Snapshot) WriteValidated(w io.Writer) (n int64, err error) {
	compressed := *s
	compressed.state.Compress = true
	// The writer is a coroutine of the loader, so validation needs no extra CPU core and is
	// throttled by w.
	next, stop := iter.Pull(func(yield func([]byte) bool) { n, err = compressed.WriteTo(tee{w, yield}) })
	defer stop()
	loaded, invalid := snapshot.ValidateSerially(&pullReader{next: next})
	if invalid == nil {
		_, invalid = loadScripts(loaded)
	}
	stop()
	if invalid != nil && (err == nil || errors.Is(err, errValidationStopped)) {
		return n, fmt.Errorf("%w: %w", ErrUnloadable, invalid)
	}
	return n, err
}

var errValidationStopped = errors.New("snapshot validation stopped early")

// tee writes to w, and then yields the same bytes.
type tee struct {
	w     io.Writer
	yield func([]byte) bool
}

func (t tee) Write(b []byte) (int, error) {
	n, err := t.w.Write(b)
	if err == nil && !t.yield(b) {
		err = errValidationStopped
	}
	return n, err
}

// pullReader reads the slices that next returns.
type pullReader struct {
	next func() ([]byte, bool)
	rest []byte
}

func (r *pullReader) Read(b []byte) (int, error) {
	if len(r.rest) == 0 {
		var ok bool
		if r.rest, ok = r.next(); !ok {
			return 0, io.EOF
		}
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
