package session

import (
	"context"
	"io"
	"net"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/pause"
	"github.com/raftkv/raftkv/server/internal/pipeline"
)

// FlushBatch runs the earlier commands of the pipeline.
func (s *Session) FlushBatch() { s.batch.Flush() }

// Block flushes the pending replies and calls wait, which may take arbitrarily long. The context
// passed to wait is canceled if the client disconnects or is killed, or the server shuts down.
// Handlers must not block inside EXEC; see InExec.
func (s *Session) Block(wait func(ctx context.Context)) { s.blockReading(wait, nil) }

// blockReading is Block with an onInput callback for [conn.Reader.Watch].
func (s *Session) blockReading(wait func(ctx context.Context), onInput func(args [][]byte)) {
	s.batch.Flush()
	if s.nc == nil || s.executing {
		wait(s.ctx)
		return
	}
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	if s.FlushOutput() != nil {
		// The client is gone, but callers rely on wait to run: it may release state or set an error.
		cancel()
		wait(ctx)
		return
	}
	s.flushed = true
	defer context.AfterFunc(s.shared.Stopping, cancel)()
	stop := s.in.Watch(onInput, cancel)
	s.blocked.Store(true)
	s.member.Invalidate()
	wait(ctx)
	s.blocked.Store(false)
	s.member.Invalidate()
	stop()
}

// AwaitEvent flushes the pending replies and blocks the client until the registered event happens,
// the timeout expires or the wait is interrupted. A timeout of 0 means forever.
func (s *Session) AwaitEvent(timeout time.Duration, register block.RegisterFunc) block.Reason {
	if s.FlushOutput() != nil {
		return block.Aborted
	}
	s.flushed = true
	return s.waiter.Block(new(block.Wait), timeout, register)
}

// Blocked reports whether the client is blocked in a command. It is safe for concurrent use.
func (s *Session) Blocked() bool {
	return s.blocked.Load() && !s.IsReplica() || s.waiter.Current() != nil
}

// AwaitSettled waits until the blocked command of a killed client can no longer consume an element, or ctx is done. It
// is safe for concurrent use.
func (s *Session) AwaitSettled(ctx context.Context) {
	if w := s.waiter.Current(); w != nil && w.Settled != nil {
		select {
		case <-w.Settled:
		case <-ctx.Done():
		}
	}
}

// Unblock implements CLIENT UNBLOCK and reports whether the client was blocked. It is safe for
// concurrent use.
func (s *Session) Unblock(withError bool) bool {
	w := s.waiter.Current()
	if w == nil || w.Paused {
		return false
	}
	if withError {
		return w.End(block.Unblocked)
	}
	return w.End(block.TimedOut)
}

// Download is like Block, but send can write raw bytes to the client. After the first write, the
// client gets no more messages or replies, and the connection closes when send returns. Writes fail
// if the client leaves or reads too slowly, or the server shuts down.
//
// Download returns send's error only if nothing was written, so that it can be used as the reply.
// It requires a connection and must not be called inside EXEC. The download ends if the user loses
// the permission for the current command, or for a command line in alsoNeeds.
func (s *Session) Download(send func(ctx context.Context, w io.Writer) error, alsoNeeds ...[][]byte) error {
	return s.download(send, nil, alsoNeeds...)
}

// A Replica serves a Redis server that replicates from this node.
type Replica interface {
	// Serve writes the replication stream. It has the same contract as the send function passed to
	// Download.
	Serve(ctx context.Context, w io.Writer) error
	// Hear is called on another goroutine with each command from the replica, and with nil whenever
	// bytes arrive.
	Hear(args [][]byte)
}

// Replicate is like Download but passes the client's commands to r instead of running them.
func (s *Session) Replicate(r Replica) error {
	s.Replicating.Store(true)
	defer s.Replicating.Store(false)
	return s.download(r.Serve, func(args [][]byte) {
		if args == nil {
			s.LastActive.Store(s.shared.Now().UnixMilli())
		}
		r.Hear(args)
	})
}

func (s *Session) download(send func(ctx context.Context, w io.Writer) error, onInput func(args [][]byte), alsoNeeds ...[][]byte) (err error) {
	s.beginFeed(downloadFeed, alsoNeeds...)
	defer s.endFeed(downloadFeed)
	if s.nc != nil && s.usersChanged() && !s.mayStay() { // see recheckMessages
		s.Kill()
	}
	start, started := s.shared.Now(), false
	s.auditDownload()
	s.blockReading(func(ctx context.Context) {
		d := conn.NewDownload(ctx, s.out, s.shared.Settings.StreamTimeout())
		defer d.Close()
		err = send(ctx, d)
		started = d.Started()
	}, onInput)
	s.waiter.Waited += s.shared.Now().Sub(start)
	if !started {
		return err
	}
	s.Quit()
	return nil
}

// activePause returns the CLIENT PAUSE that the current command must wait for, or nil. Forwarded
// commands and commands that will be redirected are never paused. CLIENT UNPAUSE is not paused
// either, although it is in Redis.
func (s *Session) activePause(decl *spec.Command) *pause.Pause {
	p := s.shared.Pause.Current()
	if p == nil || s.Trusted() || !p.All && !pausedAsWrite(decl, s.args, s.txn) || decl.FullName() == "client|unpause" {
		return nil
	}
	if decl.Name == "RAFT.NODE" { // the command that it runs is checked instead
		return nil
	}
	if decl.Kind != spec.Session {
		if _, redirected := s.RedirectTarget(decl, s.args); redirected {
			return nil
		}
	}
	return p
}

// awaitUnpause waits until the current command may run. It returns an error if the client is gone.
func (s *Session) awaitUnpause(decl *spec.Command) error {
	s.batch.Flush() // answer the earlier commands first
	if err := s.FlushOutput(); err != nil {
		return err
	}
	if catalog.RunsScript(decl) { // an earlier command may have loaded the script, with its flags
		if current, err := s.shared.Machine.Lookup(s.args); err == nil {
			decl = current
		}
	}
	for p := s.activePause(decl); p != nil; p = s.activePause(decl) {
		if s.nc == nil {
			if err := p.Wait(s.ctx, s.shared.Stopping); err != nil {
				return err
			}
			continue
		}
		reason := s.waiter.Block(&block.Wait{Paused: true}, max(time.Until(p.Until), 1), func(served func()) (cancel func()) {
			stop := context.AfterFunc(p.Ended, served)
			return func() { stop() }
		})
		if reason == block.Aborted {
			return net.ErrClosed
		}
	}
	return nil
}

// pausedAsWrite reports whether CLIENT PAUSE WRITE applies to a command. As in Redis, it also covers
// non-writes that a master may propagate to its replicas. txn is the open transaction, or nil.
func pausedAsWrite(decl *spec.Command, args [][]byte, txn *pipeline.Transaction) bool {
	switch decl.Name {
	case "EXEC":
		return txn != nil && slices.ContainsFunc(txn.Queue, func(q pipeline.Queued) bool { return pausedAsWrite(q.Decl, q.Args, nil) })
	case "PUBLISH", "SPUBLISH":
		return true
	case "EVAL": // a script that is not cached yet is logged even if it only reads
		if decl.Prefix == nil && script.DeclaresNoWrites(args[1]) {
			return false
		}
	}
	return decl.PausedAsWrite || catalog.Modifies(decl) && decl.Container != "SCRIPT"
}
