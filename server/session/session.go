// Package session is the way of a request: from a client's connection to the log or the
// keyspace, and back with the reply. It runs session commands that others declare (see
// Command) and knows no Raft: everything that concerns other nodes goes through the
// Replicator.
package session

import (
	"context"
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
	"github.com/raftkv/raftkv/server/pubsub"
)

// Databases is the number of databases of a node.
const Databases = 16

// Session is one client: its connection and what the client has said about itself. One
// goroutine at a time reads its commands, runs them in order and writes the replies; only that
// goroutine may use the session, unless a method says otherwise.
type Session struct {
	*Shared
	Client
	access
	multi
	manner

	conn net.Conn // nil for a forwarded command and for HTTP
	in   *input   // nil without a connection
	out  *output

	ctx    context.Context // ends when the session is cut
	cancel context.CancelFunc
	ended  func() // is called last

	db         int
	readonly   bool // READONLY: keyed reads are answered here, even on a follower
	replies    ReplyMode
	loud       bool // this command's reply is not left out: CLIENT REPLY ON
	hears      bool // messages follow this command's reply, see HearNext
	closing    bool // the connection is closed once the replies are written
	caching    caching
	listener   pubsub.Client // what the client has subscribed to
	final      bool          // nothing of the pipeline comes after the command
	busy       bool          // its last wait was short: the next one is not worth a new goroutine
	written    bool          // the output was flushed while the command ran
	wrote      uint64        // the log had this index when the client's last write was answered
	waited     time.Duration // how long the command has waited; Redis does not count that time
	publishing publishing
	refusedAt  time.Time // when a command last waited in vain for the state

	segment segment
	refused error    // why a data command of this pipeline was refused: those after it are, too
	failure error    // the last refusal, for sessions without a connection
	current [][]byte // the command that is being handled, for the log after a panic
}

// newSession makes the session of a connection; with conn nil, one that has none.
func newSession(sh *Shared, conn net.Conn) *Session {
	s := &Session{Shared: sh, conn: conn, manner: manner{face: sh.Face}}
	s.ctx, s.cancel = context.WithCancel(sh.Cut)
	s.out = newOutput(conn, sh.Stats, sh.Settings.Output.Load)
	s.segment.init(s)
	s.multi.s = s
	s.Client.init(sh.Now())
	s.access.init(sh.Users, &s.Client)
	if conn != nil {
		s.out.courier = &sh.courier
		s.id = sh.Clients.nextID()
		s.listener.Init(s.id, s.out)
		s.in = newInput(sh, conn, s.giveWay)
		s.in.listens = func() bool { return s.Subscribed() || s.monitoring.Load() }
		s.place = sh.large.Place(s.giveWay)
		s.out.onCut = func(why string) { sh.Log.Warn(why, "client", strings.TrimSpace(s.Describe())) }
		s.addr = conn.RemoteAddr().String()
		s.local = conn.LocalAddr().String()
	}
	return s
}

// Serve runs the session of a connection in the background, until the client leaves or the
// server stops. Then it calls ended. Others see the session when Serve has returned.
func (sh *Shared) Serve(conn net.Conn, ended func()) { sh.ServeAt(Port{Face: sh.Face}, conn, ended) }

// ServeAt is Serve for a connection to any port, not only the main one.
func (sh *Shared) ServeAt(p Port, conn net.Conn, ended func()) {
	s := newSession(sh, conn)
	s.enter(p)
	s.ended = ended
	sh.Clients.add(s)
	go s.serve((*Session).greet)
}

// greet comes before the first command.
func (s *Session) greet() bool {
	s.AwaitUsers()
	s.beDefault()
	return true
}

// serve calls first, and runs pipelines if that returns true. Where one ends with a parked
// command, it leaves the session to doze.
func (s *Session) serve(first func(*Session) bool) {
	dozes := false
	defer func() {
		if dozes {
			go s.doze()
		} else {
			s.end()
		}
	}()
	defer s.survive()
	for more := first(s); more; more = s.answer() {
		frames, err := s.in.next(s.NeedsPassword())
		if err != nil {
			s.readFailed(err)
			return
		}
		if s.Subscribed() {
			s.hearFirst()
			s.out.beginReplies()
		}
		s.pipeline(frames)
		if dozes = s.segment.parked != nil; dozes {
			return
		}
	}
}

// doze waits until something happens to a blocked client. It has a new goroutine, because that
// has the smallest stack. The one that ran the command has grown to four times as much, and would
// be half of what a blocked client takes.
func (s *Session) doze() {
	if b := s.wait.Load(); b.lasts() {
		s.in.await()
	}
	s.serve((*Session).resume)
}

// resume ends the pipeline whose last command has waited.
func (s *Session) resume() bool {
	s.awaitParked()
	return s.answer()
}

// answer ends a pipeline and writes its replies. It returns false if the connection ends.
func (s *Session) answer() bool {
	s.segment.flush()
	s.current = nil // others use that memory from now on
	s.publishing.end()
	s.in.done()
	// Decided before the client has its replies: then it begins another pipeline.
	s.closing = s.closing || s.Stopping.Err() != nil && !s.in.finishes()
	if !s.goesOnRefusing() {
		s.refused = nil
	}
	if s.out.flush() != nil {
		return false
	}
	if s.Subscribed() {
		s.out.endReplies()
	}
	// The client needs a moment for its next command. If others go first, the read mostly finds it.
	runtime.Gosched()
	return !s.closing && !s.astray
}

// pipeline runs whole commands in order and gathers their replies. If the last one has to wait,
// it may stay parked.
func (s *Session) pipeline(frames []request.Frame) {
	s.active.Store(s.Now().UnixMilli())
	s.in.touch()
	s.count(frames)
	s.publishing.frames = frames
	for i := range frames {
		s.final = i == len(frames)-1
		s.publishing.at = i
		if frames[i].TooLarge {
			s.spoil()
			s.respond(func(*resp.Writer) error { return TooLarge(s.Settings.MaxCommand.Load()) })
			continue
		}
		if frames[i].NoRoom {
			s.refused = api.ErrOverloaded
			s.spoil()
			s.respond(func(*resp.Writer) error { return errNoRoom })
			continue
		}
		args, err := s.in.parse(frames[i])
		if err != nil {
			s.protocolError(err)
			break
		}
		if s.face != Sentinel || !s.sentinelRefuses(args) {
			s.handle(args)
		}
		if s.segment.parked != nil {
			s.enlistParked()
			if s.final && !s.busy {
				break
			}
			s.awaitParked()
		}
		if s.closing || s.out.flushIfLarge() != nil {
			break
		}
	}
}

// errNoRoom refuses a large command while others use all the memory for large commands.
const errNoRoom resp.Error = "TRYAGAIN Too many large commands at once"

// giveWay ends a session whose large command arrives too slowly while others need its
// memory.
func (s *Session) giveWay() {
	s.Log.Warn("Closing client because its large command arrived too slowly and others need the memory", "client", s.addr)
	s.conn.Close()
}

// count adds a pipeline to the statistics, all of it at once: the counters are
// shared by all connections.
func (s *Session) count(frames []request.Frame) {
	size := 0
	for i := range frames {
		size += len(frames[i].Raw)
	}
	s.Stats.BytesIn.Add(int64(size))
	s.Stats.Commands.Add(int64(len(frames)))
}

// readFailed ends the session. If the client broke the protocol, it gets an error first.
func (s *Session) readFailed(err error) {
	var broken request.ProtocolError
	switch {
	case errors.As(err, &broken):
		s.protocolError(broken)
		_ = s.out.flush()
	case errors.Is(err, request.ErrQuery):
		// Redis logs the command's first bytes, too; they may be a password.
		s.Stats.QueryCuts.Add(1)
		s.Log.Warn("Closing client that reached max query buffer length", "client", strings.TrimSpace(s.Describe()))
	case errors.Is(err, os.ErrDeadlineExceeded):
		s.Log.Debug("Closing idle client", "client", s.addr)
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), errors.Is(err, errStopping):
	default:
		s.Log.Debug("client gone", "client", s.addr, "error", err)
	}
}

func (s *Session) protocolError(err error) {
	s.segment.flush()
	s.writeError(s.out.w, resp.Error("ERR "+err.Error()))
	s.closing = true
}

// survive keeps the server running when a handler panics: only this session ends.
func (s *Session) survive() {
	cause := recover()
	if cause == nil {
		return
	}
	var name string
	if len(s.current) > 0 {
		name = string(s.current[0][:min(len(s.current[0]), 64)])
	}
	s.Log.Error("a command made the server panic; its connection is closed",
		"client", s.addr, "command", name, "panic", cause, "stack", string(debug.Stack()))
	if s.conn != nil {
		s.segment.abort()
		_ = s.out.flush()
	}
}

// errPanic is all that a client learns about a panic.
const errPanic resp.Error = "ERR internal error, see the server's log"

// Wake ends a wait for the client's next command, from any goroutine: the session looks
// whether the server is stopping and whether the client was idle for too long, and waits
// on if neither is so.
func (s *Session) Wake() { s.in.wake() }

// Kill cuts the connection, from any goroutine.
func (s *Session) Kill() {
	s.PubSub.Leave(&s.listener) // who sees the end must not find it among those who listen
	s.cancel()
	s.conn.Close()
}

// end closes the connection and forgets the session.
func (s *Session) end() {
	s.stopMonitoring()
	// Before the client can see the end, and ask who is connected or listens.
	s.PubSub.Leave(&s.listener)
	s.Tracking.Leave(s.caching.client)
	s.Clients.remove(s)
	if s.ctx.Err() == nil && s.out.failure() == nil {
		s.in.linger()
	}
	s.conn.Close()
	s.cancel()
	s.out.fail(net.ErrClosed) // no more messages are taken
	s.out.end()
	s.in.place.Take(0)
	s.place.Take(0)
	s.Clients.open.Add(-1)
	s.ended()
}
