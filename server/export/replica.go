package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// Position is the argument of PSYNC: a stream ID and the offset of the first missing byte.
type Position struct {
	ID     string
	Offset int64
}

// Replica is the connection of a Redis replica. It implements session.Replica.
type Replica struct {
	*Client
	x         *Exports
	requested *Position // position requested with PSYNC; nil for SYNC
	tailer    *tailer
	lastHeard atomic.Int64  // Unix milliseconds of the last input
	wantAck   atomic.Uint64 // log index that Await needs acknowledged, or 0
	firstAck  chan struct{} // signaled on the first ACK
	ended     chan struct{}

	// Written by Serve under Exports.mu; other goroutines must hold it to read.
	stream   *stream
	online   bool       // the RDB file has been sent
	probe    *probe     // nil unless one awaits its answer; Hear clears it
	unloaded *lackError // reported if no ACK follows the RDB file; may be nil
}

// NewReplica returns a Replica ready to Serve. wanted is nil for SYNC.
func (x *Exports) NewReplica(c *Client, requested *Position) *Replica {
	r := &Replica{Client: c, x: x, requested: requested, tailer: x.newTailer(), firstAck: make(chan struct{}, 1), ended: make(chan struct{})}
	r.Hear(nil)
	return r
}

var (
	errTooManyReplicas = fmt.Errorf("this node has %d replicas already; ask another node", MaxReplicas)
	errReplicaTimeout  = errors.New("replica was silent for longer than repl-timeout")
)

// Serve syncs the replica and then streams changes. It always returns a non-nil error; if nothing
// was written, the error is the reason for rejecting the replica.
func (r *Replica) Serve(ctx context.Context, w io.Writer) error {
	defer close(r.ended)
	if r.x.machine.Backlog() == nil {
		return ErrBacklogDisabled
	}
	if _, err := r.x.barrier(ctx); err != nil {
		return err
	}
	d := r.x.dialectOf(&r.Handshake, defaultReplicaTarget)
	r.closePrevious()
	if !r.register() {
		return errTooManyReplicas
	}
	begin, err := r.partialSync(d), error(nil)
	if begin == nil {
		begin, err = r.fullSync(d)
	}
	if err == nil {
		defer r.tailer.Close()
		err = r.tailer.supervise(ctx, r.check, r.Disconnect, func(ctx context.Context) error {
			if err := begin(ctx, w); err != nil {
				return err
			}
			return r.newSender(w).run(ctx)
		})
		r.logEnd(err)
	}
	r.leave(err)
	return err
}

// Hear handles a command from the replica, normally REPLCONF ACK offset.
func (r *Replica) Hear(args [][]byte) {
	r.lastHeard.Store(time.Now().UnixMilli())
	if len(args) < 3 || spec.Upper(args[0]) != "REPLCONF" || spec.Upper(args[1]) != "ACK" {
		return
	}
	r.x.mu.Lock()
	defer r.x.mu.Unlock()
	if offset, ok := decimal.ParseInt(args[2]); ok && r.requested != nil && r.stream != nil {
		r.stream.tail.ack(offset)
		if r.probe != nil && r.probe.hear(offset) {
			r.probe = nil
		}
		r.x.notifyAckLocked()
	}
	signal(r.firstAck)
}

// closePrevious closes the replica's previous connection if it is still open.
func (r *Replica) closePrevious() {
	var old *Replica
	r.x.mu.Lock()
	if s := r.requestedStreamLocked(); s != nil {
		old = s.replica
	}
	r.x.mu.Unlock()
	if old != nil && old.Host == r.Host && old.Port == r.Port { // the stream ID alone is not enough: the replica's own replicas use it too
		old.Disconnect()
		<-old.ended
	}
}

func (r *Replica) requestedStreamLocked() *stream {
	for _, s := range r.x.streams {
		if r.requested != nil && s.id == r.requested.ID {
			return s
		}
	}
	return nil
}

func (r *Replica) register() bool {
	r.x.mu.Lock()
	defer r.x.mu.Unlock()
	if len(r.x.replicas) >= MaxReplicas {
		return false
	}
	r.x.replicas = append(r.x.replicas, r)
	return true
}

// A syncFunc writes everything that precedes the live stream.
type syncFunc func(ctx context.Context, w io.Writer) error

// partialSync resumes the requested stream, or returns nil if it cannot.
func (r *Replica) partialSync(d dialect) syncFunc {
	r.x.mu.Lock()
	defer r.x.mu.Unlock()
	s := r.requestedStreamLocked()
	if s == nil || r.RDBOnly || s.replica != nil || s.dialect != d {
		return nil
	}
	missed, ok := s.tail.after(r.requested.Offset - 1)
	if !ok {
		return nil
	}
	var err error
	if r.tailer.Reader, err = r.x.machine.Backlog().Open(s.next, r.tailer.options()); err != nil {
		return nil
	}
	s.replica, r.stream, r.online = r, s, true
	r.x.counts.Continued++
	r.x.notifyAckLocked()
	return func(_ context.Context, w io.Writer) error {
		r.Log.Info("starting partial resync of replica", "offset", r.requested.Offset)
		reply := "+CONTINUE"
		if r.Psync2 {
			reply += " " + s.id
		}
		return writeAll(w, append([][]byte{[]byte(reply + "\r\n")}, missed...))
	}
}

// fullSync starts a new stream with an RDB file.
func (r *Replica) fullSync(d dialect) (syncFunc, error) {
	if !r.RDBOnly && !r.x.slots.settled(r.x.machine.Shards(), time.Now()) {
		return nil, ErrSlotsMoving
	}
	former := r.formerLimits()
	if err := r.x.cachedRejection(d, former); err != nil {
		return nil, err
	}
	free, err := r.x.acquireFile()
	if err != nil {
		return nil, err
	}
	snap, reader, err := r.x.machine.Follow(r.tailer.options())
	if err != nil {
		free()
		return nil, err
	}
	file, err := r.prepareRDB(snap, d, rdbfile.Options{Replica: !r.RDBOnly})
	if err == nil {
		if err = former.checkFile(file); err != nil {
			r.Log.Warn("export rejected", "error", err)
		}
	}
	r.x.recordRejection(d, former, err)
	if err != nil {
		snap.Release()
		reader.Close()
		free()
		return nil, err
	}
	s := newStream(d, snap.Position().Index)
	if s.incomplete = file.Omitted(); !s.incomplete { // if the file omits keys, the replica is complete only once they are replayed
		s.tail.addMark(firstOffset, snap.Position().Index)
	}
	if lost := file.Dropped(); lost != nil {
		s.dropped = int64(lost.Hashes)
	}
	r.x.mu.Lock()
	s.replica, r.stream, r.tailer.Reader = r, s, reader
	if r.requested != nil && !r.Modules {
		r.unloaded = describeUnloaded(file)
	}
	r.x.setLimitsLocked(s, former)
	r.clearStallLocked()
	r.x.counts.Full++
	r.x.mu.Unlock()
	return func(ctx context.Context, w io.Writer) error {
		release := sync.OnceFunc(func() { snap.Release(); free() })
		defer release()
		if err := r.sendFile(ctx, w, file); err != nil || r.RDBOnly {
			return cmp.Or(err, context.Canceled)
		}
		if !file.Omitted() {
			release()
			return r.goOnline(ctx)
		}
		if err := r.goOnline(ctx); err != nil {
			return err
		}
		return r.newSender(w).replay(file)
	}, nil
}

func (r *Replica) sendFile(ctx context.Context, w io.Writer, file *rdbfile.File) error {
	defer r.x.trackTransfer(r.Client)()
	if r.requested != nil {
		if _, err := fmt.Fprintf(w, "+FULLRESYNC %s %d\r\n", r.stream.id, firstOffset); err != nil {
			return err
		}
	}
	r.Log.Info("starting full sync of replica", "target", r.stream.dialect.target.String())
	return r.send(ctx, w, file, r.tailer.Seen())
}

// goOnline completes a full sync. A replica detects the EOF marker only at the end of a read, so
// nothing may be sent until the replica acknowledges the file.
func (r *Replica) goOnline(ctx context.Context) error {
	r.Hear(nil)
	r.x.mu.Lock()
	r.online = true
	if r.requested != nil {
		r.x.keepLocked(r.stream)
	}
	r.x.notifyAckLocked() // the first ACK may already have arrived
	r.x.mu.Unlock()
	if !r.EOF {
		return nil
	}
	select {
	case <-r.firstAck:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// keepLocked retains s for partial resyncs. If MaxReplicas streams are already retained, it evicts
// the oldest disconnected one.
func (x *Exports) keepLocked(s *stream) {
	if i := slices.IndexFunc(x.streams, func(s *stream) bool { return s.replica == nil }); i >= 0 && len(x.streams) >= MaxReplicas {
		x.streams = slices.Delete(x.streams, i, i+1)
	}
	x.streams = append(x.streams, s)
}

func (r *Replica) newSender(w io.Writer) *sender {
	s := &sender{Replica: r, w: w, end: r.stream.tail.end} // only the sender advances tail.end
	if r.requested != nil {
		s.maxTail = r.x.settings.Backlog.Load()
	}
	return s
}

// check returns an error if the replica has timed out or lost its permissions. It runs on every
// heartbeat. SYNC replicas never send ACKs, so they do not time out.
func (r *Replica) check() error {
	r.x.mu.Lock()
	sendsAcks := r.online && r.requested != nil
	r.x.mu.Unlock()
	if sendsAcks && time.Since(time.UnixMilli(r.lastHeard.Load())) > r.x.settings.StreamTimeout() {
		return errReplicaTimeout
	}
	return r.Permitted()
}

func (r *Replica) logEnd(why error) {
	if errors.Is(why, context.Canceled) {
		r.Log.Info("replica disconnected")
	} else {
		r.Log.Warn("closing replica connection", "error", why)
	}
}

// leave unregisters the replica. Its stream stays resumable unless changes are missing from it or
// this node has diverged.
func (r *Replica) leave(why error) {
	var gone *backlog.GoneError
	x := r.x
	x.mu.Lock()
	defer x.mu.Unlock()
	x.replicas = slices.DeleteFunc(x.replicas, func(other *Replica) bool { return other == r })
	r.noteStallLocked(why)
	s := r.stream
	if s == nil {
		return
	}
	s.replica, r.stream = nil, nil
	if errors.Is(why, errDiverged) || errors.As(why, &gone) || s.incomplete {
		x.streams = slices.DeleteFunc(x.streams, func(other *stream) bool { return other == s })
	}
}
