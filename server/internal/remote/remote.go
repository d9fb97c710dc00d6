// Package remote is one client's use of the router. It turns the client's commands into calls, keeps them from overtaking
// a refused command, and accounts for their memory. It does not decide which commands are routed, or write replies.
package remote

import (
	"context"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/router"
)

// A Sender holds the calls of the batch in progress. Only the session's goroutine may use it.
type Sender struct {
	*router.Client
	Route *route.Route
	Gate  *route.Gate
	// LargeCommands is the budget that split commands are charged to. The budget calls Evict to disconnect the client.
	LargeCommands *request.LargeCommandMemory
	Evict         func()

	calls  []*router.Call
	sent   int // calls[:sent] have been sent
	splits splitMemory
}

// A Request is a command or a transaction for another group.
type Request struct {
	Caller router.Caller
	Slot   int
	Writes bool

	Decl       *spec.Command
	Args       [][]byte
	Split      bool // its keys are in several slots
	ShortReply bool // see router.Call

	Transaction *router.Transaction // if set, the fields that describe a command are ignored
}

// NewCall returns the call for r, or the error that the client gets instead.
func (s *Sender) NewCall(ctx context.Context, r *Request) (call *router.Call, err error) {
	switch {
	case s.splits.refused:
		return nil, api.ErrOverloaded
	case r.Transaction != nil:
		call = router.NewTransaction(r.Caller, r.Slot, r.Transaction, r.Writes)
	case r.Split:
		if err = s.splits.reserve(ctx, s.LargeCommands, s.Evict, router.SplitCharge(r.Decl, r.Args)); err != nil {
			return nil, err
		}
		if call, err = router.Split(r.Caller, r.Decl, r.Args); err != nil {
			return nil, err
		}
	default:
		call = router.NewCall(r.Caller, r.Slot, r.Args, r.Writes)
		call.ShortReply = r.ShortReply
	}
	for slot := range call.Slots() {
		if err := s.Gate.Refusal(slot); err != nil {
			s.Fail(call, err)
			return nil, err
		}
	}
	return call, nil
}

// Add queues a call for SendAdded.
func (s *Sender) Add(call *router.Call) { s.calls = append(s.calls, call) }

// SendAdded starts the calls that were added since it was last called.
func (s *Sender) SendAdded(ctx context.Context) {
	if unsent := s.calls[s.sent:]; len(unsent) > 0 {
		s.sent = len(s.calls)
		s.Send(ctx, unsent...)
	}
}

// Calls returns the calls that were added since End.
func (s *Sender) Calls() []*router.Call { return s.calls }

// Fail keeps the rest of the pipeline from overtaking a call that has ended with err.
func (s *Sender) Fail(call *router.Call, err error) {
	for slot := range call.Slots() {
		s.Gate.Refuse(slot, err)
	}
	s.noteFailure(err)
}

// noteFailure arranges for the connection to close after this pipeline if a write has an unknown outcome. The client's
// next commands then do not depend on a node that may have failed.
func (s *Sender) noteFailure(err error) {
	if errors.Is(err, api.ErrUnknownOutcome) {
		s.Route.Misroute()
	}
}

// Refusal returns the error of an earlier command for the slot of key, or for any slot if key is nil.
func (s *Sender) Refusal(key []byte) error {
	if key == nil {
		return s.Gate.AnyRefusal()
	}
	return s.Gate.Refusal(resp.Slot(key))
}

// FailKey is like Fail, for a session command. key is nil if the command concerns all slots.
func (s *Sender) FailKey(key []byte, err error) {
	if s.noteFailure(err); key != nil {
		s.Gate.Refuse(resp.Slot(key), err)
	}
}

// AwaitClient calls write, which waits until the client has accepted some replies. s may be nil.
func (s *Sender) AwaitClient(write func() error) error {
	if s == nil {
		return write()
	}
	return s.splits.awaitClient(write)
}

// End frees what the batch's calls hold. It returns an error if a split command was refused for lack of memory, in
// which case the rest of the pipeline must fail.
func (s *Sender) End() (err error) {
	if s.Client.End(); s.splits.refused {
		err = api.ErrOverloaded
	}
	s.splits.release()
	s.calls, s.sent = nil, 0
	return err
}

// Close ends the client's routed sessions in other groups. s may be nil.
func (s *Sender) Close() {
	if s != nil {
		s.splits.release()
		s.Client.Close()
	}
}
