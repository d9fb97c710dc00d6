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

// A Dispatcher sends queries to the members, and passes those that it receives to the handler of their topic.
type Dispatcher struct {
	Self    string // this node's ID
	Trans   *transport.Transport
	Members func() []api.MemberStatus // sorted by ID

	handlers sync.Map // topic to api.QueryHandler
}

// Handle implements api.Queries.
func (d *Dispatcher) Handle(topic string, h api.QueryHandler) { d.handlers.Store(topic, h) }

// Ask implements api.Queries.
func (d *Dispatcher) Ask(ctx context.Context, node, topic string, request []byte) api.Answer {
	a := api.Answer{Node: node}
	if node == d.Self {
		a.Body, a.Err = d.run(ctx, topic, request)
		return a
	}
	response, err := d.Trans.Call(ctx, node, rpc.KindQuery, slices.Concat([]byte(topic+"\n"), request))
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
func (d *Dispatcher) AskAll(ctx context.Context, topic string, request []byte) []api.Answer {
	return d.askEach(ctx, topic, request, d.targets(func(*api.MemberStatus) bool { return false }))
}

// AskLive implements api.Queries.
func (d *Dispatcher) AskLive(ctx context.Context, topic string, request []byte) []api.Answer {
	// A member that has just joined is not Alive yet, but has not missed a poll either.
	return d.askEach(ctx, topic, request, d.targets(func(m *api.MemberStatus) bool { return !m.Alive && m.Missed }))
}

// AskResponsive implements api.Queries.
func (d *Dispatcher) AskResponsive(ctx context.Context, topic string, request []byte) []api.Answer {
	all := d.targets(func(m *api.MemberStatus) bool { return m.Missed })
	return d.askEach(ctx, topic, request, slices.DeleteFunc(all, func(a api.Answer) bool { return a.Node == d.Self }))
}

// targets returns an empty answer for each member, with api.ErrMemberDown for the other members that are down.
func (d *Dispatcher) targets(down func(m *api.MemberStatus) bool) []api.Answer {
	members := d.Members()
	if !slices.ContainsFunc(members, func(m api.MemberStatus) bool { return m.ID == d.Self }) {
		return []api.Answer{{Node: d.Self}} // a removed node has no peers
	}
	answers := make([]api.Answer, len(members))
	for i := range members {
		m := &members[i]
		if answers[i].Node = m.ID; m.ID != d.Self && down(m) {
			answers[i].Err = api.ErrMemberDown
		}
	}
	return answers
}

// askEach fills in the answers that have no error yet.
func (d *Dispatcher) askEach(ctx context.Context, topic string, request []byte, answers []api.Answer) []api.Answer {
	var wg sync.WaitGroup
	for i, a := range answers {
		if a.Err == nil {
			wg.Go(func() { answers[i] = d.Ask(ctx, a.Node, topic, request) })
		}
	}
	wg.Wait()
	return answers
}

// Serve answers a query from another member.
func (d *Dispatcher) Serve(ctx context.Context, _ transport.Peer, request []byte) ([]byte, error) {
	topic, body, _ := bytes.Cut(request, []byte("\n"))
	response, err := d.run(ctx, string(topic), body)
	if errors.Is(err, api.ErrUnknownTopic) {
		return []byte{statusUnknownTopic}, nil
	}
	if err != nil {
		return nil, err
	}
	return append([]byte{statusOK}, response...), nil
}

func (d *Dispatcher) run(ctx context.Context, topic string, request []byte) ([]byte, error) {
	h, ok := d.handlers.Load(topic)
	if !ok {
		return nil, api.ErrUnknownTopic
	}
	response, err := h.(api.QueryHandler)(ctx, request)
	if len(response) > api.MaxQuery {
		return nil, fmt.Errorf("the response of %d bytes exceeds the limit of %d", len(response), api.MaxQuery)
	}
	return response, err
}
