package session

import (
	"context"
	"errors"
	"strconv"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/tidwall/redcon"
)

// alone calls run in a session without a connection and returns the reply, or the error if
// the command was refused.
func (s *Session) alone(ctx context.Context, run func()) (reply []byte, err error) {
	proto := s.Proto()
	s.ctx = ctx
	s.failure, s.refused = nil, nil
	s.out.w.Reset(proto)
	defer func() {
		s.ctx = s.Cut
		if recover := recover(); recover != nil {
			s.closing = true // not to be used again
			s.segment.release()
			panic(recover)
		}
	}()
	s.Stats.Commands.Add(1)
	run()
	s.segment.flush()
	if s.failure != nil {
		return nil, s.failure
	}
	return resp.AppendInSteps(nil, s.out.w.Bytes()), nil
}

// RunForwarded runs a command that a client sent to another node: a write without keys, a
// transaction of such, or a change of users or settings. That node has checked the client's
// permission. The command is never forwarded again: if this node does not lead, the error
// names the leader. The reply has the caller's protocol.
func (sh *Shared) RunForwarded(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	if len(args) == 0 || c.DB < 0 || c.DB >= Databases {
		return nil, &api.RefusedError{Reason: "the forwarded command is malformed"}
	}
	if system.ForClients(args) {
		return sh.logSystem(args)
	}
	session := newSession(sh, nil)
	defer session.cancel()
	session.trust()
	session.face = Cluster
	session.SetDB(c.DB)
	session.SetProto(c.Proto)
	if len(args) > 1 && string(args[0]) == forwardedExec {
		t, err := sh.decodeTransaction(c.DB, args[1:])
		if err != nil {
			return nil, err
		}
		return session.alone(ctx, func() {
			if err := session.addTransaction(t); err != nil {
				session.respond(func(*resp.Writer) error { return err })
			}
		})
	}
	args, session.access.rights = unwrap(args)
	decl, err := sh.Machine.Lookup(args)
	if err != nil {
		var wire resp.Error
		if !errors.As(err, &wire) {
			return nil, err
		}
		w := resp.NewWriter(c.Proto, nil)
		w.Error(wire)
		return w.Bytes(), nil
	}
	return session.alone(ctx, func() { session.add(args, decl) })
}

// forwardedExec is the name of a forwarded transaction. Each argument is one of its commands:
// a byte for the database, a byte for the protocol of the reply (0: the caller's), then the
// command in multibulk form.
const forwardedExec = "EXEC"

// forwardedScript comes before a command that runs a script for a restricted user, with what
// that user may do.
const forwardedScript = "AS"

func wrap(args [][]byte, caller *api.Script) [][]byte {
	if caller == nil || len(caller.Rights) == 0 && caller.User == nil {
		return args
	}
	return append([][]byte{[]byte(forwardedScript), vouch(caller)}, args...)
}

func unwrap(args [][]byte) (rest [][]byte, rights []byte) {
	if len(args) > 2 && string(args[0]) == forwardedScript {
		return args[2:], args[1]
	}
	return args, nil
}

// encode returns data commands of a transaction in the form for Forward. commands are the same,
// as a proposal has them.
func (t *transaction) encode(commands []api.Command) [][]byte {
	args, k := [][]byte{[]byte(forwardedExec)}, 0
	for i := range t.queue {
		q := &t.queue[i]
		if q.cmd != nil {
			continue
		}
		words := wrap(q.args, commands[k].Caller)
		k++
		b := []byte{byte(q.db), byte(q.proto), '*'}
		b = append(strconv.AppendInt(b, int64(len(words)), 10), "\r\n"...)
		for _, a := range words {
			b = append(b, '$')
			b = append(strconv.AppendInt(b, int64(len(a)), 10), "\r\n"...)
			b = append(append(b, a...), "\r\n"...)
		}
		args = append(args, b)
	}
	return args
}

// decodeTransaction is the reverse of encode.
func (sh *Shared) decodeTransaction(db int, frames [][]byte) (*transaction, error) {
	t := &transaction{db: db}
	for _, f := range frames {
		if len(f) < 2 || f[0] >= Databases || f[1] > 3 {
			return nil, &api.RefusedError{Reason: "a forwarded transaction that is broken"}
		}
		ok, args, _, rest, err := redcon.ReadNextCommand(f[2:], nil)
		if err != nil || !ok || len(rest) > 0 || len(args) == 0 {
			return nil, &api.RefusedError{Reason: "a forwarded transaction that is broken"}
		}
		args, rights := unwrap(args)
		decl, err := sh.Machine.Lookup(args)
		if err != nil {
			return nil, &api.RefusedError{Reason: "a forwarded transaction: " + textOf(err)}
		}
		t.selected, t.proto = int(f[0]), int(f[1])
		t.note(queued{args: args, decl: decl, rights: rights})
	}
	return t, nil
}

// logSystem sends a change of users or settings to the log, on the leader.
func (sh *Shared) logSystem(args [][]byte) ([]byte, error) {
	p := api.Proposal{Proto: 2}
	p.System, p.Commands = true, []api.Command{{Args: args}}
	var o outcome
	o.ready = make(chan struct{}, 1)
	ps := []api.Proposal{p}
	o.begin(ps, 0)
	sh.Replicator.Submit(ps)
	<-o.ready
	sh.Reconsider() // who has made the change may rely on it when this returns
	return o.results[0].reply, o.results[0].err
}

// RunAll runs data commands in this session's database and returns their replies in RESP2
// form. The commands go through the log like a client's, without a check of permissions.
func (s *Session) RunAll(ctx context.Context, lines [][][]byte) ([]byte, error) {
	worker := newSession(s.Shared, nil)
	defer worker.cancel()
	worker.trust()
	worker.SetDB(s.db)
	return worker.alone(ctx, func() {
		for _, args := range lines {
			worker.handle(args)
		}
	})
}
