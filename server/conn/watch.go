package conn

import (
	"cmp"
	"errors"
	"io"
	"math"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/internal/listener"
)

// This file keeps reading while a command waits. That detects a disconnect, and lets the client finish sending.

const (
	// minAhead is the input that a waiting client may always have buffered.
	minAhead = 1 << 20
	// slowCommit is how long a commit may take before the connection reads ahead. Until then, the socket's buffer is enough.
	slowCommit = 20 * time.Millisecond
)

var errFull = errors.New("too much unread input")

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

// ReadAhead buffers input for Next with a single read, and reports whether the client is still connected. Once the
// buffered input reaches client-query-buffer-limit or the node has no memory for more, ReadAhead reads nothing, and
// only waits for the deadline or a disconnect.
func (r *Reader) ReadAhead() bool {
	err := r.readAhead(r.maxAhead())
	if errors.Is(err, errFull) {
		err = r.awaitHangup()
	}
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}

// maxAhead returns how much input a blocked client may have buffered. The limit is high because the application may
// have to finish sending its pipeline before it can send the command that unblocks the client.
func (r *Reader) maxAhead() int {
	if !r.cfg.Buffers.canAfford(r.aheadMemory.Bytes() + maxChunk) {
		return minAhead
	}
	return r.maxQuery()
}

// readArrived is like ReadAhead for input that is already in the socket. It reports whether there may be more to read.
func (r *Reader) readArrived() bool {
	r.SetDeadline(time.Now().Add(paceTimeout)) // the read would block if only part of a TLS record has arrived
	err := r.readAhead(r.maxQuery())
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}

func (r *Reader) maxQuery() int { return cmp.Or(int(r.cfg.Settings.MaxQuery.Load()), math.MaxInt) }

// readAhead reads once into r.ahead. It returns errFull if that already holds limit bytes.
func (r *Reader) readAhead(limit int) error {
	if r.aheadMemory.Bytes() >= limit {
		return errFull
	}
	if r.ahead.empty() { // read one byte, so that no chunk is held during the wait
		n, err := r.nc.Read(r.first[:])
		r.ahead.append(r.first[:n], false, &r.aheadMemory)
		return err
	}
	c := r.ahead.extend(1, &r.aheadMemory)
	n, err := (*source)(r).readConn(c.unused())
	c.b = c.b[:len(c.b)+n]
	return err
}

func (r *Reader) awaitHangup() error {
	socket, ok := socketOf(r.nc)
	if !ok {
		return errFull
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
	return r.inBackground(func(w *watcher) {
		if w.onInput = onInput; onInput != nil {
			w.readReplica()
			disconnected()
		} else if err := w.repeat(func() error { return r.readAhead(r.maxAhead()) }); err != nil && !errors.Is(err, errFull) {
			disconnected()
		}
	})
}

// Await waits until the batch's commit sends a value on ready. If the commit is slow and the client sends pipelines, it
// reads the input for the next batch meanwhile. Further input waits in the socket, which slows the client to the pace of
// the log. r may be nil.
func (r *Reader) Await(ready <-chan struct{}, pipelined bool) {
	// Buffered input also indicates a pipeline: large commands arrive in batches of one, each followed by the start of
	// the next command.
	if r == nil || !pipelined && r.parser.Buffered() == 0 && r.ahead.empty() {
		<-ready
		return
	}
	timer := time.NewTimer(slowCommit)
	select {
	case <-ready:
		timer.Stop()
		return
	case <-timer.C:
	}
	limit := max(r.maxPipeline(), minAhead)
	defer r.inBackground(func(w *watcher) {
		_ = w.repeat(func() error { // Next will detect a disconnect itself
			if !r.cfg.Buffers.canSpare(limit) {
				return errFull
			}
			return r.readAhead(limit)
		})
	})()
	<-ready
}

// discardInput drops the client's input until stop is called.
func (r *Reader) discardInput() (stop func()) {
	return r.inBackground(func(w *watcher) {
		b := make([]byte, LargeBuffer)
		_ = w.repeat(func() error {
			_, err := r.nc.Read(b)
			return err
		})
	})
}

// inBackground runs read in a goroutine. stop interrupts it and waits for it to return.
func (r *Reader) inBackground(read func(w *watcher)) (stop func()) {
	w := &watcher{nc: r.nc}
	done := make(chan struct{})
	r.SetDeadline(time.Time{})
	go func() {
		defer close(done)
		read(w)
	}()
	return func() {
		w.stopped.Store(true)
		r.Wake()
		<-done
		r.EndWait()
	}
}

// A watcher reads in the background.
type watcher struct {
	nc      net.Conn
	onInput func(args [][]byte)
	stopped atomic.Bool
}

// repeat calls read until it fails or w is stopped.
func (w *watcher) repeat(read func() error) error {
	for !w.stopped.Load() {
		if err := read(); errors.Is(err, os.ErrDeadlineExceeded) {
			_ = w.nc.SetReadDeadline(time.Time{}) // possibly an unrelated Wake
		} else if err != nil {
			return err
		}
	}
	return nil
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
