// Package rpc defines the kinds of requests between nodes and carries an api.Topic over the
// transport. It does not know what the requests do.
package rpc

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/transport"
)

// RPC kinds. The values are part of the wire format. Kinds marked "open" are accepted from nodes
// outside the cluster, once they have proved what its login requires.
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
	KindNotice         // open: tells a member of a replaced cluster of the promotion
	KindForget         // gives up on such a notice
	KindDemote
	KindLogEntries    // requests entries from a voter while there is no leader
	KindSnapshotChunk // fetches part of a voter's snapshot while there is no leader
	KindInquiry       // open: asks what has become of a former member
	KindSecrets       // a step of distributing the cluster secret

	KindClock    transport.Kind = 100 // requests a node's wall clock or log time
	KindEcho     transport.Kind = 101 // returns its request
	KindSurvey   transport.Kind = 102 // asks a voter to probe its links
	KindTakeOver transport.Kind = 103 // asks a voter to replace the leader
	KindIntent   transport.Kind = 104 // announces that the sender is about to do so

	KindFork transport.Kind = 120 // asks a diverged node where its log parts from its leader's

	KindStamp         transport.Kind = 140 // requests a reading of the receiver's clock; see lease.Stamp
	KindLeasedForward transport.Kind = 141 // a grant from lease.Call, then the request of KindForward
)

// NewTopic returns the topic of a kind with a JSON request and response. By convention, a topic
// without a request has Q = *struct{} and sends nil, and a topic without a result has A = struct{}.
func NewTopic[Q, A any](k transport.Kind) api.Topic[Q, A] {
	return api.NewTopic[Q, A](string([]byte{byte(k)}), codec{})
}

// NewPlainTopic is like NewTopic for a kind whose response is bare JSON, so that its errors travel by the rules of the
// transport. A topic without a request or result uses api.Empty.
func NewPlainTopic[Q, A any](k transport.Kind) api.Topic[Q, A] {
	return api.NewTopic[Q, A](string([]byte{byte(k)}), api.JSON{})
}

// kindOf returns the kind of a topic from NewTopic or NewPlainTopic, given its name.
func kindOf(topic string) transport.Kind { return transport.Kind(topic[0]) }

// ByID returns a function that calls the member with a given ID.
func ByID(t *transport.Transport) api.CallFunc {
	return func(ctx context.Context, id, topic string, request []byte) ([]byte, error) {
		return t.Call(ctx, id, kindOf(topic), request)
	}
}

// ByIDFresh is like ByID, but each call opens a connection of its own.
func ByIDFresh(t *transport.Transport) api.CallFunc {
	return func(ctx context.Context, id, topic string, request []byte) ([]byte, error) {
		return t.CallFresh(ctx, id, kindOf(topic), request)
	}
}

// ByAddr returns a function that calls whichever node listens at a given address.
func ByAddr(t *transport.Transport) api.CallFunc {
	return func(ctx context.Context, addr, topic string, request []byte) ([]byte, error) {
		_, response, err := t.CallAddr(ctx, addr, kindOf(topic), request)
		return response, err
	}
}

// ByAddrInto is like ByAddr, and stores the identity of the node that it has reached in *peer.
func ByAddrInto(t *transport.Transport, peer *transport.Peer) api.CallFunc {
	return func(ctx context.Context, addr, topic string, request []byte) (response []byte, err error) {
		*peer, response, err = t.CallAddr(ctx, addr, kindOf(topic), request)
		return response, err
	}
}

// A Request is a call whose receiver has yet to be chosen.
type Request func(ctx context.Context, call api.CallFunc, to string) error

// NewRequest returns a Request that stores its response in *result, unless result is nil.
func NewRequest[Q, A any](topic api.Topic[Q, A], request Q, result *A) Request {
	return func(ctx context.Context, call api.CallFunc, to string) error {
		response, err := topic.Call(ctx, call, to, request)
		if err == nil && result != nil {
			*result = response
		}
		return err
	}
}

// Handle makes serve answer a topic. If open is set, nodes outside the cluster may call it.
func Handle[Q, A any](t *transport.Transport, topic api.Topic[Q, A], open bool, serve func(context.Context, Q) (A, error)) {
	t.Handle(kindOf(topic.Name), open, func(ctx context.Context, _ transport.Peer, request []byte) ([]byte, error) {
		return topic.Serve(ctx, request, serve)
	})
}

// HandleFrom is Handle for a handler that needs to know its caller.
func HandleFrom[Q, A any](t *transport.Transport, topic api.Topic[Q, A], open bool, serve func(context.Context, transport.Peer, Q) (A, error)) {
	t.Handle(kindOf(topic.Name), open, func(ctx context.Context, from transport.Peer, request []byte) ([]byte, error) {
		return topic.Serve(ctx, request, func(ctx context.Context, q Q) (A, error) { return serve(ctx, from, q) })
	})
}

// HandleAction is Handle for a topic without a result.
func HandleAction[Q any](t *transport.Transport, topic api.Topic[Q, struct{}], open bool, run func(context.Context, Q) error) {
	Handle(t, topic, open, func(ctx context.Context, request Q) (struct{}, error) { return struct{}{}, run(ctx, request) })
}

// codec wraps each response in an envelope, so that a refusal reaches the operator with its text
// unchanged, and a caller can tell that it did not reach the leader.
type codec struct{ api.JSON }

type envelope struct {
	Refused   string          `json:",omitempty"`
	Final     bool            `json:",omitempty"`
	Learner   bool            `json:",omitempty"`
	NotLeader bool            `json:",omitempty"`
	Value     json.RawMessage `json:",omitempty"`
}

func (codec) EncodeResponse(response any, err error) ([]byte, error) {
	var refused *api.RefusedError
	var moved *api.NotLeaderError
	switch {
	case errors.As(err, &refused):
		return json.Marshal(envelope{Refused: refused.Reason, Final: refused.Final, Learner: refused.Learner})
	case errors.As(err, &moved), errors.Is(err, api.ErrNoLeader):
		return json.Marshal(envelope{NotLeader: true})
	case err != nil:
		return nil, err
	}
	value, err := json.Marshal(response)
	if err != nil {
		return nil, err
	}
	return json.Marshal(envelope{Value: value})
}

func (codec) DecodeResponse(body []byte, response any) error {
	var e envelope
	if err := json.Unmarshal(body, &e); err != nil {
		return err
	}
	switch _, noResult := response.(*struct{}); {
	case e.Refused != "":
		return &api.RefusedError{Reason: e.Refused, Final: e.Final, Learner: e.Learner}
	case e.NotLeader:
		return api.ErrNoLeader
	case noResult:
		return nil
	}
	return json.Unmarshal(e.Value, response)
}
