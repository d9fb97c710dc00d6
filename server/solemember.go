package server

import (
	"context"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
)

// soleMember implements api.Queries for a server without peers.
type soleMember struct {
	id       string
	handlers sync.Map // topic to api.QueryHandler
}

func (s *soleMember) Handle(topic string, h api.QueryHandler) { s.handlers.Store(topic, h) }

func (s *soleMember) Ask(ctx context.Context, node, topic string, request []byte) api.Answer {
	h, ok := s.handlers.Load(topic)
	switch {
	case node != s.id:
		return api.Answer{Node: node, Err: api.ErrMemberDown}
	case !ok:
		return api.Answer{Node: node, Err: api.ErrUnknownTopic}
	}
	body, err := h.(api.QueryHandler)(ctx, request)
	return api.Answer{Node: node, Body: body, Err: err}
}

func (s *soleMember) AskAll(ctx context.Context, topic string, request []byte) []api.Answer {
	return []api.Answer{s.Ask(ctx, s.id, topic, request)}
}

func (s *soleMember) AskLive(ctx context.Context, topic string, request []byte) []api.Answer {
	return s.AskAll(ctx, topic, request)
}

func (s *soleMember) AskResponsive(context.Context, string, []byte) []api.Answer { return nil }
