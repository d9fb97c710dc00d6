package clusterwide

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
)

// queryTimeout is how long a command waits for a member that is not yet known to be down.
const queryTimeout = time.Second

var errTimeout = errors.New("no answer in time")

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

// A topic is a question of type Q that each node answers with an A. Both are sent as gob, which
// keeps binary strings intact and ignores unknown fields. The name and the field names are part of
// the wire format.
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
	answers     []A      // this node's answer comes first
	nodes       []string // the source of each answer
	absent      []string // the members without an answer
	unconfirmed error    // an *UnconfirmedError if an absent member may have clients
	err         error    // the answers are unusable
}

// failure returns the error for an operation that must reach every client.
func (g *gathered[A]) failure() error {
	if g.err != nil {
		return g.err
	}
	return g.unconfirmed
}

func (t topic[Q, A]) register(s *Service) {
	s.sh.Queries.Handle(t.name, func(_ context.Context, b []byte) ([]byte, error) {
		var r request[Q]
		if err := decode(b, &r); err != nil || r.From == s.sh.NodeID { // gather answers for this node itself
			return nil, err
		}
		b, err := encode(response[A]{Body: t.answer(s, r.Body)})
		if errors.Is(err, errTooLarge) {
			return encode(response[A]{TooLarge: true})
		}
		return b, err
	})
}

// gather puts q to the nodes that v covers.
func (t topic[Q, A]) gather(v View, q Q) (g gathered[A]) {
	g.answers, g.nodes = []A{t.answer(v.Service, q)}, []string{v.sh.NodeID}
	if !v.all {
		return g
	}
	b, err := encode(request[Q]{v.sh.NodeID, q})
	if g.err = err; err != nil {
		return g
	}
	ctx, cancel := context.WithTimeout(v.ctx, queryTimeout)
	defer cancel()
	for _, a := range v.sh.Queries.AskLive(ctx, t.name, b) {
		if a.Node != v.sh.NodeID {
			g.add(a)
		}
	}
	return g
}

func (g *gathered[A]) add(a api.Answer) {
	body, err := readAnswer[A](a)
	if err == nil {
		g.answers, g.nodes = append(g.answers, body), append(g.nodes, a.Node)
		return
	}
	g.absent = append(g.absent, a.Node)
	switch {
	case a.Err == nil:
		g.err = err
	case errors.Is(err, api.ErrUnknownTopic), errors.Is(err, api.ErrQueryRefused):
		g.unconfirmed = &UnconfirmedError{a.Node, err}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.Canceled):
		g.unconfirmed = &UnconfirmedError{a.Node, errTimeout}
	} // otherwise the connection was refused or closed, so the process is gone
}

// ask puts q to one other member.
func (t topic[Q, A]) ask(s *Service, node string, q Q) (answer A, err error) {
	b, err := encode(request[Q]{s.sh.NodeID, q})
	if err != nil {
		return answer, err
	}
	ctx, cancel := context.WithTimeout(s.sh.Aborted, queryTimeout)
	defer cancel()
	return readAnswer[A](s.sh.Queries.Ask(ctx, node, t.name, b))
}

func readAnswer[A any](a api.Answer) (A, error) {
	var r response[A]
	err := a.Err
	if err == nil {
		err = decode(a.Body, &r)
	}
	if r.TooLarge {
		err = errTooLarge
	}
	return r.Body, err
}

func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(v); err != nil {
		return nil, fmt.Errorf("encode a query: %w", err)
	}
	if b.Len() > api.MaxQuery {
		return nil, errTooLarge
	}
	return b.Bytes(), nil
}

func decode(b []byte, v any) error {
	if err := gob.NewDecoder(bytes.NewReader(b)).Decode(v); err != nil {
		return fmt.Errorf("decode a query: %w", err)
	}
	return nil
}
