package stream

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Track records all further changes in log, which must be active. Groups, consumers and the idempotency
// state join the log when they are first edited.
func (s *Stream) Track(log *dict.UndoLog) {
	before := *s
	before.index = nil // it is modified in place
	log.OnUndo(func() { *s = before })
	s.entries.Track(log)
	s.nodes.Track(log)
	s.groups.Track(log)
	s.log = log
}

func (g *Group) track(log *dict.UndoLog) {
	if !g.consumers.Track(log) {
		return
	}
	saveHeader(log, g)
	g.names.Track(log)
	g.pending.Track(log)
	if g.queue != nil {
		saveHeader(log, g.queue)
		g.queue.order.Track(log)
	}
}

func (c *Consumer) track(log *dict.UndoLog) {
	if c.pending.Track(log) {
		saveHeader(log, c)
	}
}

func (m *Idempotency) track(log *dict.UndoLog) {
	if m.producers.Track(log) {
		saveHeader(log, m)
		for _, t := range [...]*dict.Table{m.byNewest, m.byIID, m.byAge} {
			t.Track(log)
		}
	}
}

func saveHeader[T any](log *dict.UndoLog, p *T) {
	before := *p
	log.OnUndo(func() { *p = before })
}
