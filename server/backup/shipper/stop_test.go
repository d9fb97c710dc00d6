package shipper

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// stop shuts nodes down gracefully, one after the other.
func (s *sim) stop(nodes ...*node) {
	for _, n := range nodes {
		n.alive.Store(false)
		n.Close()
	}
}

func TestHalted(t *testing.T) {
	for _, tt := range []struct {
		name         string
		shared, want bool
		run          func(s *sim, writer, b, c *node)
	}{
		{"the writer stops first", true, true, func(s *sim, w, b, c *node) { s.stop(w, b, c) }},
		{"the writer stops last", true, true, func(s *sim, w, b, c *node) { s.stop(b); s.write(1); s.stop(c, w) }},
		{"a standby archives the rest", true, true, func(s *sim, w, b, c *node) { s.stop(w); s.write(1); s.stop(b, c) }},
		{"a minority crashes", true, true, func(s *sim, w, b, c *node) { s.kill(c); s.stop(w, b) }},
		{"the others go on with their own stores", false, false, func(s *sim, w, b, c *node) { s.stop(w); s.write(1); s.stop(b, c) }},
		{"the others crash after a rolling restart", true, false, func(s *sim, w, b, c *node) {
			s.stop(b)
			s.restart(b, 0)
			time.Sleep(maxLag)
			s.stop(w)
			s.write(1)
			s.kill(b)
			s.kill(c)
		}},
		{"a standby knows a later change", true, false, func(s *sim, w, b, c *node) {
			w.Close() // the others still take it for alive
			s.write(1)
			s.stop(b, c)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			buckets := []*bucket{newBucket(), newBucket(), newBucket()}
			if tt.shared {
				buckets[1], buckets[2] = buckets[0], buckets[0]
			}
			synctest.Test(t, func(t *testing.T) {
				s := newSim(t, "c1", buckets...).start()
				time.Sleep(maxLag)
				w := s.writer()
				i := int(w.id[0] - 'a')
				tt.run(s, w, s.nodes[(i+1)%3], s.nodes[(i+2)%3])
				c := s.listing(w)
				h, err := archive.ReadHead(t.Context(), c.Store, s.id)
				must(t, err)
				members := []system.Member{{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "d", Learner: true}, {ID: "e", Learner: true}}
				if got := h.Halted(t.Context(), c.Store, members, h.Last.Index); got != tt.want || !h.Stopped {
					t.Errorf("got %t with the head %+v, want %t", got, h, tt.want)
				}
			})
		})
	}
}
