package session

import (
	"io"
	"net"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/listener"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/routed"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/internal/tunnel"
	"github.com/raftkv/raftkv/server/settings"
)

// This file implements routed sessions, which run the commands that a router sends for one of its clients. They are
// ordinary sessions, apart from the operations that package routed serves, and these rules:
//
//   - A refusal lasts for the rest of the session, so that no command overtakes a refused one.
//   - The session ends with router.Goodbye, unless it is killed.
//   - They are not listed or counted as clients, but their buffers are.

// noOutputLimits must not be modified.
var noOutputLimits settings.OutputLimits

// ConnectRouted is like Connect, for a connection from a router.
func (sh *Shared) ConnectRouted(c *tunnel.Conn, replies io.Writer, onEnd func()) listener.Client {
	s := newSession(sh, Port{Mode: Standalone, Routed: true}, c)
	s.out.SendRepliesTo(replies)
	s.member.Join(&sh.routedCensus, s)
	s.batch.Recorder, s.batch.Lease = &sh.routedRecorder, c.Lease()
	s.routed = &routed.Peer{Node: &sh.routedNode, Session: s, Info: &s.Client, Identity: &s.Identity, Route: &s.Route, Batch: &s.batch, Out: s.out}
	s.out.SetLimits(func() *settings.OutputLimits {
		if s.routed.RelaysMessages() {
			return &noOutputLimits
		}
		return sh.Settings.Output.Load()
	})
	sh.Routed.Add(s)
	sh.source.SetOrigin(s.ID(), c.Origin.ID)
	return &socketClient{session: s, onEnd: onEnd}
}

// readerConfigFor returns the configuration for reading from nc. A loopback connection serves a client of this node,
// so at shutdown it lasts until that client has finished its pipeline.
func (sh *Shared) readerConfigFor(nc net.Conn) *conn.ReaderConfig {
	if c, ok := nc.(*tunnel.Conn); ok && c.Local() {
		cfg := sh.readerConfig
		cfg.Stopping = sh.Aborted
		return &cfg
	}
	return &sh.readerConfig
}

// endRouted is the first step of end for a routed session.
func (s *Session) endRouted() {
	if s.ctx.Err() == nil {
		s.out.Replies.Raw([]byte(router.Goodbye))
		_ = s.out.Flush()
	}
	s.routed.Close()
	s.shared.source.ForgetOrigin(s.ID())
	s.shared.Routed.Remove(s)
	s.member.Leave()
}

// dispatchRouted takes the place of dispatch. The router has applied rename-command.
func (s *Session) dispatchRouted(args [][]byte) {
	switch {
	case len(args[0]) > 0 && args[0][0] == router.OpPrefix:
		s.args = args
		s.runOperation(args)
	case s.txn != nil:
		s.queueRouted(args)
	default:
		s.dispatchDeclared(args)
		s.routed.EndCommand()
	}
}

// refuseDiscarded answers the request that a discarded frame belongs to. The frame may have been any part of it, so the
// session ends.
func (s *Session) refuseDiscarded(f *request.Frame) {
	if s.closing = true; f.TooLarge {
		s.replyError(route.TooLarge(s.shared.Settings.MaxCommand.Load()))
	} else {
		s.replyError(route.NoMemory(f.Oversized))
	}
}

func (s *Session) runOperation(args [][]byte) {
	if string(args[0]) == router.OpExec {
		s.watches.keys = s.routed.TakeWatches()
		s.dispatchDeclared([][]byte{[]byte("EXEC")})
		s.endTransaction() // even if EXEC was refused
		return
	}
	if ok, err := s.routed.Set(args, s.txn); ok {
		s.closing = s.closing || err != nil
		return
	}
	s.batch.Flush()
	s.reply(func(w *resp.Writer) error { return s.routed.Query(args, w) })
}

// queueRouted queues a command without a reply. EXEC authorizes it, and waits if the node is not ready.
func (s *Session) queueRouted(args [][]byte) {
	s.replyMode = ReplyOff
	defer func() { s.replyMode = ReplyOn }()
	c, o := &call{args: args}, restart
	for o == restart {
		o = s.lookUp(c)
	}
	if o == proceed && s.route(c) == proceed {
		s.run(c)
	}
}
