package cluster

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/transport"
)

// RPC kinds. The values are part of the wire format. Kinds marked "open" are accepted from nodes
// outside the cluster.
const (
	kindTerm transport.Kind = iota + 1
	kindReadIndex
	kindForward
	kindProgress
	kindJoin       // open: a node asks to be admitted
	kindInvitation // open: a cluster invites an uninitialized node
	kindLeave
	kindTransfer
	kindAnnounce
	kindRemoved
	kindRelay // an announcement relayed to the leader by another member
	kindHello // open: a no-op whose handshake exchanges addresses
	kindMembers
	kindVoid // open: asks whether a cluster can never be bootstrapped
	kindAudit
	kindDigest         // requests the state digest at a log index
	kindAuditResult    // delivers the result of an audit
	kindRebuild        // asks the receiver to rebuild itself
	kindSpool          // asks the leader to copy its state to a file
	kindChunk          // fetches part of that file
	kindLeaderReport   // asks a voter whether it has evidence that the leader is dead
	kindAddNode        // an operator's join request, forwarded by a member
	kindToken          // creates or drops join tokens
	kindFastReadIndex  // a ReadIndex request that carries the voter's own term
	kindAcks           // asks how many members have stored a log index
	kindLeaderHint     // requests a leader hint; only the leader responds
	kindRestart        // open, so that the connection is not mistaken for the old leader's
	kindPrepareVersion // the leader is about to raise the cluster version

	kindClock transport.Kind = 100 // requests a node's wall clock
)

// request is an RPC with a JSON body and a JSON response.
type request struct {
	kind   transport.Kind
	body   any
	result any // pointer to decode the response into, or nil
}

// call sends a request to the member with the given ID.
func call(ctx context.Context, t *transport.Transport, id string, r request) error {
	text, err := json.Marshal(r.body)
	if err != nil {
		return err
	}
	text, err = t.Call(ctx, id, r.kind, text)
	if err != nil {
		return err
	}
	return decodeResponse(text, r.result)
}

// callAddr sends a request to whichever node listens at addr.
func callAddr(ctx context.Context, t *transport.Transport, addr string, r request) error {
	text, err := json.Marshal(r.body)
	if err != nil {
		return err
	}
	_, text, err = t.CallAddr(ctx, addr, r.kind, text)
	if err != nil {
		return err
	}
	return decodeResponse(text, r.result)
}

// handle registers a JSON handler. If open is set, nodes outside the cluster may call it. Refusals
// travel in the response, so their text reaches the operator unchanged.
func handle[R any](t *transport.Transport, k transport.Kind, open bool, run func(context.Context, *R) (any, error)) {
	t.Handle(k, open, func(ctx context.Context, _ transport.Peer, text []byte) ([]byte, error) {
		var r R
		if err := json.Unmarshal(text, &r); err != nil {
			return nil, err
		}
		v, err := run(ctx, &r)
		var refused *api.RefusedError
		var moved *api.NotLeaderError
		switch {
		case errors.As(err, &refused):
			return json.Marshal(response{Refused: refused.Reason, Final: refused.Final})
		case errors.As(err, &moved), errors.Is(err, api.ErrNoLeader):
			return json.Marshal(response{NotLeader: true})
		case err != nil:
			return nil, err
		}
		value, err := json.Marshal(v)
		if err != nil {
			return nil, err
		}
		return json.Marshal(response{Value: value})
	})
}

// response is the envelope of a JSON response.
type response struct {
	Refused   string          `json:",omitempty"`
	Final     bool            `json:",omitempty"`
	NotLeader bool            `json:",omitempty"`
	Value     json.RawMessage `json:",omitempty"`
}

// decodeResponse decodes a response into v, or returns the error that it carries.
func decodeResponse(text []byte, v any) error {
	var a response
	if err := json.Unmarshal(text, &a); err != nil {
		return err
	}
	switch {
	case a.Refused != "":
		return &api.RefusedError{Reason: a.Refused, Final: a.Final}
	case a.NotLeader:
		return api.ErrNoLeader
	case v == nil:
		return nil
	}
	return json.Unmarshal(a.Value, v)
}
