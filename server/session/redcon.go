package session

import (
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/tidwall/redcon"
)

// A connection starts out attached to a redcon.Server, which parses its commands and calls Handle.
// redcon reads them through a guardedConn, which validates their framing first. An attached
// connection costs 12 KiB of buffers, and redcon copies each command. A connection therefore
// detaches and moves to the loop in serve.go when it blocks or exceeds one of these limits.
// DESIGN.md has the measurements.
const (
	// maxAttachedBytes is the total input that redcon handles per connection. It is the size of
	// redcon's read buffer, which therefore never grows or holds a partial command.
	maxAttachedBytes = 4096
	// maxAttachedPipelines is how many pipelines redcon handles per connection, enough for a client's
	// handshake and a few commands. Each costs an extra system call and a timer.
	maxAttachedPipelines = 8
	// maxAttachedIdle is how long an attached connection may wait for its next command.
	maxAttachedIdle = 50 * time.Millisecond
)

// errDetach is returned from Read to end redcon's read loop. redcon's own Detach can be called only
// from a handler.
var errDetach = errors.New("connection detached from redcon")

// Guard wraps ln for use with a redcon.Server, so that redcon sees only complete, validated
// commands. The server must use Handle as its handler and Release as its closed callback. Its
// accept callback must either call Attach or close the connection returned by Socket.
func Guard(ln net.Listener) net.Listener { return guardedListener{ln} }

type guardedListener struct{ net.Listener }

func (ln guardedListener) Accept() (net.Conn, error) {
	nc, err := ln.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &guardedConn{Conn: nc}, nil
}

// guardedConn is redcon's view of a connection. The session owns the socket: it writes the replies,
// and closes the socket only after they are delivered, even during shutdown.
type guardedConn struct {
	net.Conn
	s         *Session
	consumed  int                 // bytes passed to redcon
	pipelines int                 // pipelines passed to redcon
	next      func(*Session) bool // the first step after detaching; nil ends the session
}

// Socket returns the connection that a Guard listener accepted for c.
func Socket(c redcon.Conn) net.Conn { return c.NetConn().(*guardedConn).Conn }

// Attach starts a session for a connection that redcon has accepted. onEnd is called after the
// session has ended.
func (sh *Shared) Attach(p Port, c redcon.Conn, onEnd func()) {
	g := c.NetConn().(*guardedConn)
	g.s = sh.register(p, g.Conn, onEnd)
}

// Read passes the client's next pipeline to redcon. It returns an error to make redcon release the
// connection, either to detach it or to end the session.
func (g *guardedConn) Read(b []byte) (n int, err error) {
	s := g.s
	err, g.next = errDetach, nil // what Read returns if it panics
	defer s.recoverPanic()
	if g.consumed == 0 {
		s.start()
	}
	if g.pipelines == maxAttachedPipelines || !s.in.Poll(maxAttachedIdle) {
		g.next = func(*Session) bool { return true }
		return 0, errDetach
	}
	if !s.readPipeline() {
		return 0, io.EOF
	}
	limit := min(len(b), maxAttachedBytes-g.consumed)
	for _, f := range s.frames {
		if f.Raw == nil || n+len(f.Raw) > limit {
			g.next = (*Session).runDetached
			return 0, errDetach
		}
		n += copy(b[n:], f.Raw)
	}
	g.consumed += n
	g.pipelines++
	return n, nil
}

// Write discards redcon's output, which is always empty because replies bypass it.
func (g *guardedConn) Write(b []byte) (int, error) { return len(b), nil }

// Close leaves the socket open for the session.
func (g *guardedConn) Close() error { return nil }

// Handle is the redcon handler. redcon passes it a pipeline's first command, and it runs the whole
// pipeline.
func Handle(c redcon.Conn, first redcon.Command) {
	g := c.NetConn().(*guardedConn)
	s, parsed := g.s, append([]redcon.Command{first}, c.ReadPipeline()...)
	stay := false
	defer func() {
		if !stay {
			c.Detach()
		}
	}()
	defer s.recoverPanic()
	if s.Pause.Current() != nil || slices.ContainsFunc(parsed, s.Shared.mayBlock) {
		g.next = (*Session).runDetached
		return
	}
	s.runPipeline(parsed)
	if s.batch.Parked() { // a blocking command wrapped in another, such as RAFT.READ
		g.next = (*Session).resume
		return
	}
	stay = s.endPipeline()
}

// mayBlock reports whether cmd can block its client indefinitely.
func (sh *Shared) mayBlock(cmd redcon.Command) bool {
	decl := sh.Catalog.Find(cmd.Args)
	return decl != nil && (decl.Flags&spec.Blocking != 0 || decl.Name == "WAIT" || decl.Name == "WAITAOF")
}

// Release is redcon's closed callback. It continues or ends the session on a new goroutine, because
// redcon holds a server-wide lock during the call.
func Release(c redcon.Conn, _ error) {
	if g := c.NetConn().(*guardedConn); g.next != nil {
		go g.s.serve(g.next)
	} else {
		go g.s.end()
	}
}

// runDetached runs a pipeline that was read before the session detached from redcon.
func (s *Session) runDetached() bool {
	s.runPipeline(nil)
	return s.batch.Parked() || s.endPipeline()
}
