package conn

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/internal/listener"
)

// This file detects disconnects while a command is blocked.

// SetDeadline sets the deadline for AwaitReadable and ReadAhead. The zero value means none.
func (r *Reader) SetDeadline(t time.Time) {
	_ = r.nc.SetReadDeadline(t)
	r.deadlineMoved = true
}

// AwaitReadable waits for input, a disconnect or the deadline. It needs less stack than a read.
// With TLS it returns at once.
func (r *Reader) AwaitReadable() {
	if r.socket != nil {
		_ = r.socket.awaitReadable()
	}
}

// ReadAhead buffers input for Next with a single read, and reports whether the client is still
// connected. Once the buffer is full, it only waits for the deadline or a disconnect.
func (r *Reader) ReadAhead() bool {
	err := r.parser.Fill()
	if errors.Is(err, request.ErrFull) {
		err = r.awaitHangup()
	}
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}

func (r *Reader) awaitHangup() error {
	socket, ok := socketOf(r.nc)
	if !ok {
		return request.ErrFull
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	closed := false
	err = raw.Read(func(fd uintptr) bool { // runs again after every poller event
		closed = hungUp(int(fd))
		return closed
	})
	if closed {
		return io.EOF
	}
	return err
}

// EndWait restarts the idle timeout after a blocked command. It also makes Next reset the read
// deadline, which Wake may have changed.
func (r *Reader) EndWait() {
	r.deadlineMoved = true
	r.Touch()
}

// Disconnected reports whether the client has closed the connection. It neither reads nor blocks.
func (r *Reader) Disconnected() bool {
	closed := false
	err := control(r.nc, func(fd uintptr) { closed = hungUp(int(fd)) })
	return closed || err != nil
}

// Watch reads in a background goroutine until stop is called, and calls disconnected if the client
// closes the connection. The caller must not use r before stop returns.
//
// If onInput is nil, the input is buffered for Next. Otherwise the client is a replica: onInput is
// called with each of its commands, and with nil whenever bytes arrive.
func (r *Reader) Watch(onInput func(args [][]byte), disconnected func()) (stop func()) {
	w := &watcher{nc: r.nc, onInput: onInput}
	done := make(chan struct{})
	r.SetDeadline(time.Time{})
	go func() {
		defer close(done)
		if onInput != nil {
			w.readReplica()
			disconnected()
		} else if !w.fill(r.parser) {
			disconnected()
		}
	}()
	return func() {
		w.stopped.Store(true)
		r.Wake()
		<-done
		r.EndWait()
	}
}

// watcher is the background reader started by Watch.
type watcher struct {
	nc      net.Conn
	onInput func(args [][]byte)
	stopped atomic.Bool
}

// fill buffers input until w is stopped or the buffer is full. It returns false on a disconnect.
func (w *watcher) fill(parser *request.Reader) bool {
	for !w.stopped.Load() {
		if err := parser.Fill(); errors.Is(err, os.ErrDeadlineExceeded) {
			_ = w.nc.SetReadDeadline(time.Time{}) // possibly an unrelated Wake
		} else if err != nil {
			return errors.Is(err, request.ErrFull)
		}
	}
	return true
}

// replicaLimits are just large enough for REPLCONF ACK.
var replicaLimits = request.Limits{MaxBulk: 1 << 10, MaxCommand: 4 << 10, MaxQuery: 64 << 10}

// readReplica passes a replica's commands to onInput. They are acknowledgments that arrive while SYNC or
// PSYNC is still running in redcon's handler, so they get a request.Reader of their own.
func (w *watcher) readReplica() {
	parser := request.NewReader(w)
	for {
		frames, err := parser.Next(replicaLimits)
		if err != nil {
			return
		}
		for _, f := range frames {
			if f.Raw != nil {
				w.onInput(listener.Parse(&f))
			}
		}
	}
}

func (w *watcher) Read(b []byte) (int, error) {
	for !w.stopped.Load() {
		n, err := w.nc.Read(b)
		if n > 0 {
			w.onInput(nil)
			return n, nil
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, err
		}
		_ = w.nc.SetReadDeadline(time.Time{}) // possibly an unrelated Wake
	}
	return 0, io.EOF
}
