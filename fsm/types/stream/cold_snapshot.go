package stream

import (
	"encoding/binary"
	"errors"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/wire"
)

var (
	_ keyspace.PagedLoader    = (*snapshotLoader)(nil)
	_ keyspace.ColdPartLoader = (*Validator)(nil)
)

var errRun = errors.New("invalid run of stream nodes")

// LocalParts implements keyspace.ColdParts.
func (s *Stream) LocalParts(fn func(part []byte, ref cold.Ref) error) error {
	var b []byte
	return s.parts(func(part []byte) error { return fn(part, cold.Ref{}) }, func(r *run) error {
		sum := &r.Summary
		b = appendID(appendID(appendID(appendID(b[:0], sum.first), sum.firstEntry), sum.lastEntry), sum.maxLast)
		b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, uint64(sum.nodes)), uint64(r.Items)), uint64(r.Page.Size()))
		if b = append(b, 0); sum.hasEdgeItem {
			b[len(b)-1] = 1
		}
		return keyspace.LocalPart(r.Page, b, fn)
	})
}

// parseSummary validates what LocalParts has passed for the next run, and returns that run without its page.
func (p *parser) parseSummary(summary []byte) (_ *run, size int, err error) {
	r := reader{wire.NewCursor(summary)}
	sum := runSummary{first: r.id(), firstEntry: r.id(), lastEntry: r.id(), maxLast: r.id(), nodes: r.atMost(cold.MaxSize)}
	entries, size := r.atMost(cold.MaxSize), r.atMost(cold.MaxSize)
	sum.hasEdgeItem = r.atMost(1) == 1
	r.Require(sum.nodes > 0 && sum.nodes <= entries && entries <= size)
	r.Require(!sum.firstEntry.Less(sum.first) && !sum.lastEntry.Less(sum.firstEntry) && !p.last.Less(sum.lastEntry))
	if r.End() != nil || !mayFollow(p.previous, partNode) || p.order.nextNode(node{first: sum.first, n: 1}) != nil || p.order.repeated {
		return nil, 0, errRun
	}
	p.previous, p.order.entry, p.lacksTail = partNode, sum.lastEntry, true // the node has no room for further entries
	return &run{Items: entries, Summary: sum}, size, nil
}

// addParts passes the parts in an untrusted partRun to add.
func addParts(stored []byte, add func(part []byte) error) error {
	if n, ok := pack.Seq(stored[1:]).Count(); !ok || n == 0 {
		return errRun
	}
	return eachInRun(stored, func(part []byte) error {
		if len(part) == 0 || part[0] != partNode && part[0] != partEntry {
			return errRun
		}
		return add(part)
	})
}

// AddCold implements keyspace.ColdPartLoader.
func (v *Validator) AddCold(summary []byte, _ cold.Ref) error {
	_, _, err := v.parseSummary(summary)
	return err
}

// AddPage implements keyspace.PagedLoader.
func (l *Loader) AddPage(summary []byte, ref cold.Ref, store *cold.Store) error {
	r, size, err := l.parseSummary(summary)
	if err != nil {
		return err
	}
	r.Page = store.RestorePage(ref, size)
	l.s.closeTail()
	l.s.addRun(r)
	l.s.bytes += size
	return nil
}

// Sizes implements keyspace.PagedLoader.
func (l *Loader) Sizes() (size, coldSize int) { return l.s.Size(), l.s.ColdSize() }

// Spill implements keyspace.PagedLoader.
func (l *Loader) Spill(p *cold.Pager) { l.s.Spill(p) }
