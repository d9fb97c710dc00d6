package stream

import "github.com/raftkv/raftkv/fsm/internal/dict"

// Overhead estimates the stream's memory beyond Size; see dict.Table.Overhead.
func (s *Stream) Overhead(samples int) int {
	n := streamStruct - EmptySize + s.entries.Overhead(samples) + s.nodes.Overhead(samples)
	if s.tail.n > 0 {
		n += cap(s.tail.names) - s.tail.recordCost()
	}
	if m := s.idempotency; m != nil {
		n += idempotencyStruct - IdempotencySize +
			m.producers.Overhead(samples) + m.byNewest.Overhead(samples) + m.byIID.Overhead(samples) + m.byAge.Overhead(samples)
	}
	return n + nestedOverhead(s.groups, samples, (*Group).overhead)
}

// Heap sizes of the structs, without their tables.
const streamStruct, groupStruct, consumerStruct, queueStruct, idempotencyStruct = 208, 80, 80, 24, 96

func (g *Group) overhead(samples int) int {
	n := groupStruct - GroupSize + g.names.Overhead(samples) + g.pending.Overhead(samples)
	if g.queue != nil {
		n += queueStruct - QueueSize + g.queue.order.Overhead(samples)
	}
	return n + nestedOverhead(g.consumers, samples, (*Consumer).overhead)
}

func (c *Consumer) overhead(samples int) int {
	return consumerStruct - ConsumerSize + dict.RecordCost(0, 0) + c.pending.Overhead(samples)
}

// nestedOverhead estimates the overhead of a table, which may be nil, and of its pointers' targets.
func nestedOverhead[P any](t *dict.Table[P], samples int, overhead func(*P, int) int) int {
	if t == nil || t.Len() == 0 {
		return t.Overhead(samples)
	}
	sum := 0
	n := t.Sample(samples, func(r dict.Record[P]) { sum += overhead(r.Ref, max(samples/t.Len(), 1)) })
	return t.Overhead(samples) + sum*t.Len()/n
}
