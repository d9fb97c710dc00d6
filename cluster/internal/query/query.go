// Package query implements api.Queries on top of the transport. It does not know what the topics
// mean.
//
// A request is the topic, a newline and the body. A response is a status byte and the body.
package query

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
)

// Response statuses. The values are part of the wire format.
const (
	statusOK byte = iota
	statusUnknownTopic
)

// A Router dispatches queries by topic.
type Router struct {
	Self    string // this node's ID
	Trans   *transport.Transport
	Members func() []api.MemberStatus // sorted by ID

	handlers sync.Map // topic to api.QueryHandler
}

// Handle implements api.Queries.
func (r *Router) Handle(topic string, h api.QueryHandler) { r.handlers.Store(topic, h) }

// Ask implements api.Queries.
func (r *Router) Ask(ctx context.Context, node, topic string, request []byte) api.Answer {
	a := api.Answer{Node: node}
	if node == r.Self {
		a.Body, a.Err = r.run(ctx, topic, request)
		return a
	}
	response, err := r.Trans.Call(ctx, node, rpc.KindQuery, slices.Concat([]byte(topic+"\n"), request))
	switch {
	case errors.Is(err, transport.ErrUnknownKind):
		a.Err = api.ErrUnknownTopic
	case isRefusal(err):
		a.Err = fmt.Errorf("%w: %w", api.ErrQueryRefused, err)
	case err != nil:
		a.Err = err
	case len(response) == 0 || response[0] != statusOK:
		a.Err = api.ErrUnknownTopic
	default:
		a.Body = response[1:]
	}
	return a
}

func isRefusal(err error) bool {
	_, remote := errors.AsType[*transport.RemoteError](err)
	return remote || errors.Is(err, transport.ErrBusy) || errors.Is(err, transport.ErrMembersOnly)
}

// AskAll implements api.Queries.
func (r *Router) AskAll(ctx context.Context, topic string, request []byte) []api.Answer {
	return r.askEach(ctx, topic, request, false)
}

// AskLive implements api.Queries.
func (r *Router) AskLive(ctx context.Context, topic string, request []byte) []api.Answer {
	return r.askEach(ctx, topic, request, true)
}

func (r *Router) askEach(ctx context.Context, topic string, request []byte, skipDown bool) []api.Answer {
	members := r.Members()
	if !slices.ContainsFunc(members, func(m api.MemberStatus) bool { return m.ID == r.Self }) {
		return []api.Answer{r.Ask(ctx, r.Self, topic, request)} // a removed node has no peers
	}
	answers := make([]api.Answer, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		// A member that has just joined is not Alive yet, but has not missed a poll either.
		if skipDown && m.ID != r.Self && !m.Alive && m.Missed {
			answers[i] = api.Answer{Node: m.ID, Err: api.ErrMemberDown}
			continue
		}
		wg.Go(func() { answers[i] = r.Ask(ctx, m.ID, topic, request) })
	}
	wg.Wait()
	return answers
}

// Serve answers a query from another member.
func (r *Router) Serve(ctx context.Context, _ transport.Peer, request []byte) ([]byte, error) {
	topic, body, _ := bytes.Cut(request, []byte("\n"))
	response, err := r.run(ctx, string(topic), body)
	if errors.Is(err, api.ErrUnknownTopic) {
		return []byte{statusUnknownTopic}, nil
	}
	if err != nil {
		return nil, err
	}
	return append([]byte{statusOK}, response...), nil
}

func (r *Router) run(ctx context.Context, topic string, request []byte) ([]byte, error) {
	h, ok := r.handlers.Load(topic)
	if !ok {
		return nil, api.ErrUnknownTopic
	}
	response, err := h.(api.QueryHandler)(ctx, request)
	if len(response) > api.MaxQuery {
		return nil, fmt.Errorf("the response of %d bytes exceeds the limit of %d", len(response), api.MaxQuery)
	}
	return response, err
}
