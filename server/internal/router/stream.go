package router

import (
	"bufio"
	"errors"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// maxInlineWrite is the size up to which requests always fit into the tunnel's window. A larger write needs its own
// goroutine, because the peer may stop reading until its replies are read.
const maxInlineWrite = 64 << 10

var (
	readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 4<<10) }}
	writers = sync.Pool{New: func() any { return resp.NewWriter(2, nil) }}
)

// A stream is a client's connection to its routed session in one group. It carries one exchange at a time: some
// requests, and then their replies.
type stream struct {
	group  string
	link   *tunnel.Link
	conn   *tunnel.Conn
	caller Caller // as last sent
	visit  *visit
	// keep cancels the interruption of conn when the client is killed. It reports false if that has happened.
	keep func() bool
	// spoiled means that the session has refused something. It would keep refusing, so that no command overtakes a
	// refused one, and is replaced after the exchange.
	spoiled bool
	// expired means that conn has ended and its lease has expired, so its writes can no longer enter the log.
	expired bool

	// The exchange in progress.
	pending  []*request
	answered int // index in pending
	out      *resp.Writer
	in       *bufio.Reader
	ended    error // why no more replies can arrive
}

// add appends a request to the next exchange, and returns its size.
func (s *stream) add(r *request) int {
	if s.out == nil {
		s.out = writers.Get().(*resp.Writer)
	}
	caller := r.call.caller
	if !s.visit.current {
		caller.Level = api.Level{}
	}
	if s.caller != caller {
		s.caller = caller
		s.caller.encode(s.out)
	}
	mark := s.out.Mark()
	r.encode(s.out)
	r.stream, r.link = s, s.link
	s.pending = append(s.pending, r)
	return s.out.Mark() - mark
}

// send starts the exchange, if requests were added.
func (s *stream) send() {
	out := s.out
	if out == nil {
		return
	}
	s.out, s.in = nil, readers.Get().(*bufio.Reader)
	s.in.Reset(s.conn)
	if out.Mark() > maxInlineWrite {
		go func() { _, _ = s.conn.Write(out.Bytes()) }() // after an error, reading fails too
		return
	}
	if _, err := s.conn.Write(out.Bytes()); errors.Is(err, tunnel.ErrNotSent) {
		s.ended = errGoodbye
	}
	out.Reset(2)
	writers.Put(out)
}

// errGoodbye means that none of the unanswered requests of a stream has run.
var errGoodbye = errors.New("the session has ended")

// receive reads the next reply, and passes it to its request.
func (s *stream) receive(to *inbox) {
	r := s.pending[s.answered]
	var reply []byte
	if s.ended == nil {
		if reply, s.ended = to.read(s.in); string(reply) == Goodbye {
			s.ended = errGoodbye
		}
	}
	s.answered++
	r.stream = nil
	switch {
	case s.ended == errDropped:
		s.ended, s.spoiled = nil, true // the dropped reply may have been a refusal
		r.finish(r.call.dropped())
	case s.ended != nil:
		if r.call.writes && s.ended != errGoodbye && !s.expired {
			// Wait until the write can no longer enter the log. If this node has interrupted the read, the wait does
			// not guarantee that, but then the client is being disconnected anyway.
			s.conn.AwaitExpiry()
			s.expired = true
		}
		s.spoiled = true
		r.lost(s.ended)
	case reply[0] == RefusalPrefix:
		s.spoiled = true
		r.refused(reply)
	default:
		r.finish(reply, nil)
		s.visit.current = s.visit.current || r.slot >= 0 || string(r.args[0]) == OpHeld // these read or write at their level
	}
	if !s.busy() {
		s.endExchange()
	}
}

// busy reports whether replies are outstanding.
func (s *stream) busy() bool { return s.answered < len(s.pending) }

func (s *stream) endExchange() {
	const maxKept = 16 // so that an idle client holds little
	if s.in != nil {
		s.spoiled = s.spoiled || s.in.Buffered() > 0 // only Goodbye can follow the last reply
		s.in.Reset(nil)
		readers.Put(s.in)
	}
	clear(s.pending)
	if s.pending, s.answered, s.in = s.pending[:0], 0, nil; cap(s.pending) > maxKept {
		s.pending = nil
	}
}

func (s *stream) close() {
	if interrupted := !s.keep(); interrupted || s.busy() {
		s.conn.Discard()
	} else {
		s.conn.Close()
	}
	s.endExchange()
}
