// Package rpc defines the kinds of requests between nodes and their JSON envelope. It does not know
// what the requests do.
package rpc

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
	KindTerm transport.Kind = iota + 1
	KindReadIndex
	KindForward
	KindProgress
	KindJoin       // open: a node asks to be admitted
	KindInvitation // open: a cluster invites an uninitialized node
	KindLeave
	KindTransfer
	KindAnnounce
	KindRemoved
	KindRelay // an announcement relayed to the leader by another member
	KindHello // open: a no-op whose handshake exchanges addresses
	KindMembers
	KindVoid // open: asks whether a cluster can never be bootstrapped
	KindAudit
	KindDigest         // requests the state digest at a log index
	KindAuditResult    // delivers the result of an audit
	KindRebuild        // asks the receiver to rebuild itself
	KindSpool          // asks the leader to copy its state to a file
	KindChunk          // fetches part of that file
	KindLeaderReport   // asks a voter whether it has evidence that the leader is dead
	KindAddNode        // an operator's join request, forwarded by a member
	KindToken          // creates or drops join tokens
	KindFastReadIndex  // a ReadIndex request that carries the voter's own term
	KindAcks           // asks how many members have stored a log index
	KindLeaderHint     // requests a leader hint; only the leader responds
	KindRestart        // open: announces a restart, on a connection that cannot be mistaken for the old leader's
	KindPrepareVersion // the cluster version is about to rise
	KindQuery          // a request on a topic that the server defines; see api.Queries
	KindGroup          // a request to the leader of a group; see api.GroupCalls

	KindClock transport.Kind = 100 // requests a node's wall clock
)

// Request is an RPC with a JSON body and a JSON response.
type Request struct {
	Kind   transport.Kind
	Body   any
	Result any // pointer to decode the response into, or nil
}

// Call sends a request to the member with the given ID.
func Call(ctx context.Context, t *transport.Transport, id string, r Request) error {
	text, err := json.Marshal(r.Body)
	if err != nil {
		return err
	}
	text, err = t.Call(ctx, id, r.Kind, text)
	if err != nil {
		return err
	}
	return DecodeResponse(text, r.Result)
}

// CallAddr sends a request to whichever node listens at addr.
func CallAddr(ctx context.Context, t *transport.Transport, addr string, r Request) error {
	text, err := json.Marshal(r.Body)
	if err != nil {
		return err
	}
	_, text, err = t.CallAddr(ctx, addr, r.Kind, text)
	if err != nil {
		return err
	}
	return DecodeResponse(text, r.Result)
}

// Handle registers a JSON handler. If open is set, nodes outside the cluster may call it. A
// RefusedError is encoded in the response body, so its text reaches the operator unchanged.
func Handle[R any](t *transport.Transport, k transport.Kind, open bool, run func(context.Context, *R) (any, error)) {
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

// DecodeResponse decodes a response into v, or returns the error that it carries.
func DecodeResponse(text []byte, v any) error {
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
