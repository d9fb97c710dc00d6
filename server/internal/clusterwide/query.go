package clusterwide

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
)

// queryTimeout is how long a command waits for a member that is not yet known to be down.
const queryTimeout = time.Second

var (
	errTimeout  = errors.New("no answer in time")
	errDecode   = errors.New("decode a query")
	errOwnQuery = errors.New("the query is from this node")
)

// errTooLarge is returned if a request, or one member's answer, exceeds api.MaxQuery.
const errTooLarge resp.Error = "ERR too much data to exchange with the other nodes; use a filter, or ask each node with RAFT.NODE"

// An UnconfirmedError means that an operation may not have taken effect on a member that can have
// clients. It did take effect on the members that answered.
type UnconfirmedError struct {
	Node string
	Err  error
}

func (e *UnconfirmedError) Error() string {
	return fmt.Sprintf("%s did not confirm the command (%v); it took effect on the nodes that answered", e.Node, e.Err)
}

// A topic is a question of type Q, with the function that answers it on each node. The name and the
// field names of Q and A are part of the wire format.
type topic[Q, A any] struct {
	name   string
	answer func(s *Service, q Q) A
}

type request[Q any] struct {
	From string
	Body Q
}

type response[A any] struct {
	TooLarge bool
	Body     A
}

// gathered holds the outcome of a question to all nodes.
type gathered[A any] struct {
	answers     []A      // this node's answer, if any, comes first
	nodes       []string // the source of each answer
	absent      []string // the members without an answer
	unconfirmed error    // an *UnconfirmedError if an absent member may have clients
	older       bool     // an absent member does not know the topic
	err         error    // the answers are unusable
}

// failure returns the error for an operation that must reach every client.
func (g *gathered[A]) failure() error {
	if g.err != nil {
		return g.err
	}
	return g.unconfirmed
}

// rpc returns the remote procedure that carries t.
func (t topic[Q, A]) rpc() api.Topic[request[Q], response[A]] {
	return api.NewTopic[request[Q], response[A]](t.name, limitedGob[A]{})
}

func (t topic[Q, A]) register(s *Service) {
	api.Handle(s.sh.Queries, t.rpc(), func(_ context.Context, r request[Q]) (response[A], error) {
		if r.From == s.sh.NodeID { // gather has answered for this node
			return response[A]{}, errOwnQuery
		}
		return response[A]{Body: t.answer(s, r.Body)}, nil
	})
}

// gather puts q to the nodes that v covers.
func (t topic[Q, A]) gather(v View, q Q) (g gathered[A]) {
	g.answers, g.nodes = []A{t.answer(v.Service, q)}, []string{v.sh.NodeID}
	if !v.all {
		return g
	}
	ctx, cancel := context.WithTimeout(v.ctx, queryTimeout)
	defer cancel()
	replies, err := api.AskLive(ctx, v.sh.Queries, t.rpc(), request[Q]{v.sh.NodeID, q})
	g.err = err
	for _, r := range replies {
		if r.Node != v.sh.NodeID {
			g.add(r)
		}
	}
	return g
}

func (g *gathered[A]) add(a api.Reply[response[A]]) {
	if a.Err == nil {
		g.answers, g.nodes = append(g.answers, a.Value.Body), append(g.nodes, a.Node)
		return
	}
	g.absent = append(g.absent, a.Node)
	switch err := a.Err; {
	case errors.Is(err, errDecode), errors.Is(err, errTooLarge):
		g.err = err
	case errors.Is(err, api.ErrUnknownTopic), errors.Is(err, api.ErrQueryRefused):
		g.unconfirmed, g.older = &UnconfirmedError{a.Node, err}, true
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.Canceled):
		g.unconfirmed = &UnconfirmedError{a.Node, errTimeout}
	} // otherwise the connection was refused or closed, so the process is gone
}

// ask puts q to one other member.
func (t topic[Q, A]) ask(s *Service, node string, q Q) (A, error) {
	ctx, cancel := context.WithTimeout(s.sh.Aborted, queryTimeout)
	defer cancel()
	r, err := t.rpc().Call(ctx, api.Ask(s.sh.Queries), node, request[Q]{s.sh.NodeID, q})
	return r.Body, err
}

// limitedGob is the api.Codec of the topics that answer with an A. It is api.Gob, but reports a
// message above api.MaxQuery as errTooLarge on the node that asked.
type limitedGob[A any] struct{}

func (limitedGob[A]) EncodeRequest(v any) ([]byte, error) { return encode(v) }
func (limitedGob[A]) DecodeRequest(b []byte, v any) error { return decode(b, v) }

func (limitedGob[A]) EncodeResponse(v any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	b, err := encode(v)
	if errors.Is(err, errTooLarge) {
		return encode(response[A]{TooLarge: true})
	}
	return b, err
}

func (limitedGob[A]) DecodeResponse(b []byte, v any) error {
	err := decode(b, v)
	if v.(*response[A]).TooLarge {
		return errTooLarge
	}
	return err
}

func encode(v any) ([]byte, error) {
	b, err := api.AppendGob(nil, v)
	switch {
	case err != nil:
		return nil, fmt.Errorf("encode a query: %w", err)
	case len(b) > api.MaxQuery:
		return nil, errTooLarge
	}
	return b, nil
}

func decode(b []byte, v any) error {
	if err := (api.Gob{}).DecodeRequest(b, v); err != nil {
		return fmt.Errorf("%w: %w", errDecode, err)
	}
	return nil
}
