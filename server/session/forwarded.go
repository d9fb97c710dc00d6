package session

import (
	"context"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/pipeline"
)

// RunForwarded runs a command that another node has authorized and forwarded: a write without keys,
// a transaction of such writes, or a change to the users or settings. The reply uses the caller's
// RESP version. The command is never forwarded again; on a follower the error names the leader.
func (sh *Shared) RunForwarded(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	if len(args) == 0 || c.DB < 0 || c.DB >= fsm.MaxDatabases {
		return nil, &api.RefusedError{Reason: "the forwarded command is malformed"}
	}
	if stamps, change := cutCondition(args); system.ForClients(change) {
		return sh.commitChange(ctx, stamps, change)
	}
	s := newSession(sh, Port{Mode: Cluster}, nil)
	defer s.cancel()
	s.Trust()
	s.batch.Lease = lease.FromContext(ctx)
	addr, name, args := pipeline.DecodeOrigin(args)
	s.batch.ForwardedUsers, args = pipeline.DecodeUsers(args)
	if author := api.AuthorOf(ctx); author != nil { // a change for the home group
		addr, s.batch.ForwardedUsers = author.Address, []string{string(author.Name)}
	}
	s.SetOrigin(addr, name)
	s.SetDB(c.DB)
	s.SetProto(c.Proto)
	if pipeline.IsTransaction(args) {
		t, err := pipeline.DecodeTransaction(sh.Machine, c.DB, args)
		if err != nil {
			return nil, err
		}
		return s.capture(ctx, func() {
			if err := s.batch.AddTransaction(t, false); err != nil {
				s.replyError(err)
			}
		})
	}
	args, s.batch.Credentials = pipeline.DecodeCommand(args)
	decl, err := sh.Machine.Lookup(args)
	if wire, ok := errors.AsType[resp.Error](err); ok {
		w := resp.NewWriter(c.Proto, nil)
		w.Error(wire)
		return w.Bytes(), nil
	} else if err != nil {
		return nil, err
	}
	return s.capture(ctx, func() { s.add(args, decl) })
}

// RunAll runs data commands in the session's database without permission checks, and returns their
// RESP2 replies. A follower forwards them if it forwards the session's own commands.
func (s *Session) RunAll(ctx context.Context, lines [][][]byte) ([]byte, error) {
	port := Port{Mode: s.shared.Mode}
	if s.Forwards() {
		port.Mode = Standalone
	}
	worker := newSession(s.shared, port, nil)
	defer worker.cancel()
	worker.Trust()
	worker.KeepLocal()
	worker.SetDB(s.db())
	return worker.capture(ctx, func() {
		for _, args := range lines {
			worker.dispatch(args)
		}
	})
}

// RunTrusted runs a data command at the leader, without permission checks. The audit log names the given client.
func (sh *Shared) RunTrusted(ctx context.Context, args [][]byte, address, user string) ([]byte, error) {
	worker := newSession(sh, Port{Mode: Standalone}, nil) // this mode forwards
	defer worker.cancel()
	worker.Trust()
	worker.KeepLocal()
	worker.SetOrigin(address, "")
	worker.batch.ForwardedUsers = []string{user}
	return worker.capture(ctx, func() { worker.dispatchDeclared(args) })
}

// capture calls run on a session without a connection. It returns the replies, or the
// error if the cluster refused a command.
func (s *Session) capture(ctx context.Context, run func()) (reply []byte, err error) {
	s.ctx = ctx
	s.batch.Failure, s.batch.Refusal = nil, nil
	s.batch.Gate.Reset()
	s.out.Replies.Reset(s.Proto())
	defer func() {
		s.ctx = s.shared.Aborted
		s.batch.CloseRouter()
		if cause := recover(); cause != nil {
			s.closing = true // prevent reuse
			s.batch.Abort()
			panic(cause)
		}
	}()
	s.shared.Stats.Commands.Add(1)
	run()
	s.batch.Flush()
	if s.batch.Failure != nil {
		return nil, s.batch.Failure
	}
	if reply = s.out.Replies.Bytes(); len(reply) < conn.FlushSize {
		return append([]byte(nil), reply...), nil
	}
	*s.out.Replies = *resp.NewWriter(s.Proto(), nil)
	return reply, nil
}
