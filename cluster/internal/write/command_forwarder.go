package write

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/wire"
)

// CommandForwarder runs single commands on the leader on behalf of a follower's clients.
type CommandForwarder struct {
	State      *replica.State
	Trans      *transport.Transport
	LeaderWait time.Duration

	Leadership Leadership
	Explain    func(error) error // see Outbox.Explain

	Execute func(context.Context, api.Caller, [][]byte) ([]byte, error) // executes a command locally
}

// Status codes, sent as the first byte of the response.
const (
	forwardReply byte = iota
	forwardNoLeader
	forwardUnknown
	forwardRefused
	forwardTooLarge
	forwardOverloaded
	forwardDiskFull
	forwardExpired // only for a request with a lease
)

// forwardErrors maps status codes to errors. In each case the command was not executed.
var forwardErrors = map[byte]error{
	forwardTooLarge: api.ErrTooLarge, forwardOverloaded: api.ErrOverloaded, forwardDiskFull: api.ErrDiskFull,
	forwardExpired: api.ErrExpired,
}

// Forward runs a command on the leader. It returns ErrUnknownOutcome if it cannot tell whether the
// command was executed. While the leader has no capacity for the command, Forward waits. ctx may have a lease.
func (f *CommandForwarder) Forward(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	for {
		reply, err := f.forward(ctx, c, args)
		if !errors.Is(err, errLeaderBusy) {
			return reply, err
		}
		if sleep.For(ctx, replica.RetryInterval); ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

// errLeaderBusy means that the leader, or the connection to it, had no capacity for a command, which was not executed.
var errLeaderBusy = errors.New("the leader is busy")

// forward waits for a leader, and makes one attempt to run a command there.
func (f *CommandForwarder) forward(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	if err := f.Leadership.CheckRemoved(); err != nil {
		return nil, err
	}
	wait, cancel := context.WithTimeout(ctx, f.LeaderWait)
	defer cancel()
	for {
		changed := f.State.Changed.C()
		leader, self, ok := f.Leadership.Leader()
		if ok && self {
			return f.Execute(ctx, c, args)
		}
		if ok {
			reply, err := f.send(ctx, leader.ID, c, args)
			if !errors.Is(err, api.ErrNoLeader) {
				return reply, err
			}
		}
		if !f.Leadership.AwaitRetry(wait, changed) {
			return nil, f.Explain(api.ErrNoLeader)
		}
	}
}

// send sends a command to one node. ErrNoLeader means that the command was not executed.
func (f *CommandForwarder) send(ctx context.Context, id string, c api.Caller, args [][]byte) (reply []byte, err error) {
	req := binary.AppendUvarint(nil, uint64(c.DB))
	req = binary.AppendUvarint(req, uint64(c.Proto))
	for _, a := range args {
		req = append(binary.AppendUvarint(req, uint64(len(a))), a...)
	}
	stamp := func() ([]byte, error) { return f.Trans.Call(ctx, id, rpc.KindStamp, nil) }
	switch notSent := lease.Call(ctx, stamp, func(grant []byte) lease.Outcome {
		reply, err = decodeResult(f.Trans.Call(ctx, id, rpc.KindLeasedForward, append(grant, req...)))
		return api.OutcomeOf(err)
	}); {
	case notSent == nil:
		return reply, err
	case errors.Is(notSent, transport.ErrUnknownKind): // an older binary
		return decodeResult(f.Trans.Call(ctx, id, rpc.KindForward, req))
	case errors.Is(notSent, transport.ErrBusy):
		return nil, errLeaderBusy
	}
	return nil, api.ErrNoLeader
}

// decodeResult is the inverse of encodeResult, given the outcome of the call.
func decodeResult(text []byte, err error) ([]byte, error) {
	switch {
	case errors.Is(err, transport.ErrTooLarge): // nothing was sent
		return nil, api.ErrTooLarge
	case errors.Is(err, transport.ErrBusy), err == nil && len(text) > 0 && text[0] == forwardOverloaded:
		return nil, errLeaderBusy
	case errors.Is(err, transport.ErrNotSent):
		return nil, api.ErrNoLeader
	case err != nil || len(text) == 0 || text[0] == forwardUnknown:
		return nil, api.ErrUnknownOutcome
	case text[0] == forwardReply:
		return text[1:], nil
	case text[0] == forwardRefused:
		return nil, &api.RefusedError{Reason: string(text[1:])}
	case forwardErrors[text[0]] != nil:
		return nil, forwardErrors[text[0]]
	}
	return nil, api.ErrNoLeader
}

// HandleLeased is like HandleForward for a request that begins with its lease.
func (f *CommandForwarder) HandleLeased(ctx context.Context, req []byte) ([]byte, error) {
	if len(req) < lease.Size {
		return nil, errors.New("malformed request")
	}
	return f.HandleForward(lease.NewContext(ctx, lease.Accept(req[:lease.Size])), req[lease.Size:])
}

// HandleForward executes a command forwarded by a follower.
func (f *CommandForwarder) HandleForward(ctx context.Context, req []byte) ([]byte, error) {
	r := wire.NewCursor(req)
	db, proto := r.Uvarint(), r.Uvarint()
	var args [][]byte
	for r.Len() > 0 {
		args = append(args, r.Bytes())
	}
	if r.Err() != nil {
		return nil, errors.New("malformed request")
	}
	if _, self, ok := f.Leadership.Leader(); !ok || !self {
		return []byte{forwardNoLeader}, nil
	}
	return encodeResult(f.Execute(ctx, api.Caller{DB: int(db), Proto: int(proto)}, args)), nil
}

// encodeResult encodes the result of a forwarded command. A leader that is shutting down or was
// removed executed nothing, so the follower retries at the next leader. Any unrecognized error is
// an unknown outcome.
func encodeResult(reply []byte, err error) []byte {
	var moved *api.NotLeaderError
	var refused *api.RefusedError
	switch {
	case err == nil:
		return append([]byte{forwardReply}, reply...)
	case errors.Is(err, api.ErrUnknownOutcome):
		return []byte{forwardUnknown}
	case errors.Is(err, api.ErrExpired):
		return []byte{forwardExpired}
	case errors.As(err, &moved), errors.Is(err, api.ErrNoLeader), errors.Is(err, api.ErrShutdown), errors.Is(err, api.ErrRemoved):
		return []byte{forwardNoLeader}
	case errors.As(err, &refused):
		return append([]byte{forwardRefused}, refused.Reason...)
	}
	for code, known := range forwardErrors {
		if errors.Is(err, known) {
			return []byte{code}
		}
	}
	return []byte{forwardUnknown}
}
