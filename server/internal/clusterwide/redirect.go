package clusterwide

import (
	"slices"

	"github.com/raftkv/raftkv/server/internal/tracking"
	"github.com/raftkv/raftkv/server/session"
)

var locateTopic = topic[int64, bool]{"clients.locate", func(s *Service, id int64) bool {
	_, ok := s.sh.Clients.Get(id)
	return ok
}}

type invalidations struct {
	Target   int64
	Messages [][]byte
}

// invalidateTopic answers whether the target is still connected.
var invalidateTopic = topic[invalidations, bool]{"tracking.invalidate", func(s *Service, r invalidations) bool {
	c, ok := s.sh.Clients.Get(r.Target)
	if ok {
		for _, message := range r.Messages {
			tracking.PushRelayed(c, message)
		}
	}
	return ok
}}

// Redirect finds the target of c's CLIENT TRACKING REDIRECT. If it is on another node, Redirect
// returns the Relay that leads there.
//
// If an invalidation cannot be relayed, c is disconnected. Clients flush their cache when they lose
// a tracking connection, so they do not keep a stale value.
func (v View) Redirect(c *session.Session, target int64) (relay tracking.Relay, found bool) {
	if _, local := v.sh.Clients.Get(target); local {
		return nil, true
	}
	g := locateTopic.gather(v, target)
	i := slices.Index(g.answers[1:], true)
	if i < 0 {
		return nil, false
	}
	s, node := v.Service, g.nodes[1+i]
	return &outbox{
		send: func(messages [][]byte) error {
			connected, err := invalidateTopic.ask(s, node, invalidations{target, messages})
			if err == nil && !connected {
				s.sh.Tracking.BreakRedirect(c.ID(), target)
			}
			return err
		},
		fail: func(err error) {
			s.sh.Log.Warn("closing a client whose invalidation messages cannot be redirected", "client", c.Addr(), "member", node, "error", err)
			c.Kill()
		},
	}, true
}
