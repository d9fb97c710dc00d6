package session

import (
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/route"
)

// shortWaitThreshold separates short waits from long ones. A client whose last wait was short
// blocks on its current goroutine rather than moving to a new one (see idle), because growing a new
// stack after every wait would cost a busy leader a tenth of its CPU time.
const shortWaitThreshold = 50 * time.Millisecond

const (
	// errNoMemory refuses a large command while the budget for large commands is exhausted.
	errNoMemory resp.Error = "TRYAGAIN Too many large commands at once"
	// errOversized refuses a command or transaction that alone exceeds that budget.
	errOversized resp.Error = "TRYAGAIN The request takes over a quarter of this node's free memory " +
		"(lower maxmemory, or raise GOMEMLIMIT or the node's memory)"
	errPanic resp.Error = "ERR internal error, see the server's log"
)

// Serve starts a session for a connection to port p, and takes ownership of nc. The session is
// registered when Serve returns, and onEnd is called after it has ended.
func (sh *Shared) Serve(p Port, nc net.Conn, onEnd func()) {
	s := newSession(sh, p, nc)
	s.onEnd = onEnd
	if s.Connected(); p.Mode == Sentinel && sh.SentinelGuest != nil {
		s.SetGuest(sh.SentinelGuest)
	}
	s.member.Join(&sh.Census, s)
	sh.Clients.Add(s)
	sh.newClients.add(s)
	go s.serve((*Session).start)
}

// start prepares the session for its first command. It always returns true, so that it can be
// passed to serve.
func (s *Session) start() bool {
	s.shared.AwaitUsers()
	s.Register()
	s.presentCertificate()
	return true
}

// serve calls firstStep and then runs pipelines until the connection closes or a pipeline ends in a
// blocked command. If firstStep returns false, the connection is closed.
func (s *Session) serve(firstStep func(*Session) bool) {
	parked := false
	defer func() {
		if parked {
			go s.idle()
		} else {
			s.end()
		}
	}()
	defer s.recoverPanic()
	ok := firstStep(s)
	for ok && !s.batch.Parked() && s.readPipeline() {
		s.runPipeline()
		ok = s.batch.Parked() || s.endPipeline()
	}
	parked = ok && s.batch.Parked()
}

// readPipeline waits for the next pipeline. It returns false if the connection must close.
func (s *Session) readPipeline() bool {
	var err error
	if s.frames, err = s.in.Next(s.NeedsPassword()); err == nil {
		return true
	}
	switch _, malformed := errors.AsType[request.ProtocolError](err); {
	case malformed:
		s.protocolError(err)
		_ = s.out.Flush()
	case errors.Is(err, request.ErrQuery):
		// Unlike Redis, do not log the start of the command, which may contain a password.
		s.shared.Stats.QueryDisconnects.Add(1)
		s.shared.Log.Warn("Closing client that reached max query buffer length", "client", strings.TrimSpace(s.Describe()))
	case errors.Is(err, os.ErrDeadlineExceeded):
		s.shared.Log.Debug("Closing idle client", "client", s.Addr())
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), errors.Is(err, conn.ErrStopping):
	default:
		s.shared.Log.Debug("client disconnected", "client", s.Addr(), "error", err)
	}
	return false
}

// runPipeline dispatches s.frames in order. If the last command blocks, runPipeline may return with
// the batch parked.
func (s *Session) runPipeline() {
	if s.Subscribed() {
		s.bufferNotifications()
		s.out.BeginPipeline()
	}
	s.LastActive.Store(s.shared.Now().UnixMilli())
	s.in.Touch()
	s.homeChecked = false
	size, argc, last := 0, 0, len(s.frames)-1
	for i := range s.frames {
		size += len(s.frames[i].Raw)
		argc += len(s.frames[i].Args)
	}
	s.pipelineMemory.Set((commandOverhead*len(s.frames) + argumentOverhead*argc) &^ 1023) // whole KiB, so a short pipeline stores nothing
	s.shared.Stats.BytesIn.Add(int64(size))                                               // once per pipeline, because all connections share the counters
	s.shared.Stats.Commands.Add(int64(len(s.frames)))
	for i := range s.frames {
		s.index = i
		switch f := &s.frames[i]; {
		case f.TooLarge:
			s.markDirty()
			s.replyError(route.TooLarge(s.shared.Settings.MaxCommand.Load()))
			continue
		case f.NoMemory:
			s.batch.Refusal = api.ErrOverloaded
			s.markDirty()
			s.replyError(memoryRefusal(f.Oversized))
			continue
		case s.evictIfTooLarge(len(f.Raw)):
		case s.Port().Mode == Sentinel && !isSentinelCommand(f.Args[0]):
			s.args = f.Args
			s.reject(nil, resp.UnknownCommand(f.Args))
		default:
			s.dispatch(f.Args)
		}
		if s.batch.Parked() {
			s.batch.BeginWait()
			if i == last && !s.lastWaitShort {
				return
			}
			s.lastWaitShort = s.batch.FinishWait() < shortWaitThreshold
		}
		if s.closing || s.out.FlushIfLarge() != nil {
			return
		}
	}
}

// endPipeline runs the remaining batch and writes the replies. It returns false if the connection
// must close.
func (s *Session) endPipeline() bool {
	s.batch.Flush()
	s.frames, s.args = nil, nil // their memory is about to be reused
	s.pipelineMemory.Set(0)
	s.published.reset()
	s.syncSubscriptions()
	s.in.EndPipeline()
	// Yield so that the sessions that share an entry or a read barrier write their replies back to
	// back. That keeps the kernel's TCP code in the CPU's caches and wakes clients less often.
	runtime.Gosched()
	// Decide before writing the replies, which would prompt the client to send another pipeline.
	s.closing = s.closing || s.in.ShouldStop()
	s.batch.NewPipeline()
	if !s.stillLoadingPipeline() {
		s.batch.Refusal = nil
	}
	subscribed := s.Subscribed() // a slot move can end the subscriptions at any time
	if s.out.Flush() != nil {
		return false
	}
	if subscribed {
		s.out.EndPipeline()
	}
	// Yield so that the client's next command has usually arrived by the time of the next read.
	runtime.Gosched()
	return !s.closing && !s.Misrouted()
}

// idle waits on behalf of a blocked client. It runs on a new goroutine with a small stack, because
// the stack that ran the command has grown fourfold and would account for half of a blocked
// client's memory.
func (s *Session) idle() {
	s.waiter.Current().Idle()
	s.serve((*Session).resume)
}

// resume completes a pipeline that ended in a parked command.
func (s *Session) resume() bool {
	s.lastWaitShort = s.batch.FinishWait() < shortWaitThreshold
	return s.endPipeline()
}

func (s *Session) protocolError(err error) {
	s.batch.Flush()
	s.batch.WriteError(s.out.Replies, resp.Error("ERR "+err.Error()))
	s.closing = true
}

// recoverPanic confines a panic to this session, which the caller must then end. Call it with defer.
func (s *Session) recoverPanic() {
	cause := recover()
	if cause == nil {
		return
	}
	var name string
	if len(s.args) > 0 {
		name = string(s.args[0][:min(len(s.args[0]), 64)])
	}
	s.shared.Log.Error("panic while serving a command; closing the connection",
		"client", s.Addr(), "command", name, "panic", cause, "stack", string(debug.Stack()))
	s.batch.Abort()
	s.out.Replies.Error(errPanic)
	_ = s.out.Flush()
}

// end closes the connection and releases the session's resources.
func (s *Session) end() {
	// Unregister before the client can observe the disconnect and query CLIENT LIST or PUBSUB.
	s.stopMonitoring()
	s.shared.PubSub.Leave(&s.subscriber)
	s.Tracker.Close()
	s.Unregister()
	s.Unlist()
	s.shared.newClients.remove(s)
	if s.ctx.Err() == nil && s.out.Err() == nil {
		s.in.Linger()
	}
	s.nc.Close()
	s.cancel()
	s.out.Close()
	s.in.Close()
	s.queueMemory.reservation.Resize(0)
	for _, g := range s.gauges() {
		g.Set(0)
	}
	s.shared.Clients.SocketClosed()
	s.onEnd()
}

func memoryRefusal(oversized bool) resp.Error {
	if oversized {
		return errOversized
	}
	return errNoMemory
}
