package auditlog

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
)

// This file records what the node applies. Its methods implement cluster.AuditLog.

// Begin announces the cluster whose entries follow. made is nil unless an offline tool has created the cluster.
func (l *Log) Begin(cluster string, made *api.Provenance) {
	applied := l.o.Applied()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.accepted.Cluster == cluster {
		return
	}
	last, known := l.written[cluster]
	if l.accepted = (position{cluster, last.Index, last.Seq}); known || made == nil {
		return
	}
	r := Record{Time: made.Time, Event: made.Operation, User: made.ClientUser, Address: made.ClientAddress, Fields: []Field{{"os_user", made.User}, {"host", made.Host}}}
	if made.Former != "" {
		r.Fields = append(r.Fields, Field{"former_cluster", made.Former})
		if from := l.written[made.Former].next(); from <= made.Index {
			l.pushLocked(newItem(changes, gap(made.Operation, from, made.Index), position{Index: applied}))
		}
	}
	l.pushLocked(newItem(changes, r, position{Cluster: cluster, Index: made.Index}))
}

// Applied is the callback for fsm.Machine.OnActions.
func (l *Log) Applied(index uint64, wall int64, actions []fsm.Action) {
	d := describer{configured: l.configured}
	if wall > 0 { // the bootstrap entry has no timestamp
		d.time = time.UnixMilli(wall)
	}
	for i := range actions {
		d.describe(&actions[i])
	}
	l.addReplicated(index, d.records...)
}

// Configured records the members' roles in the Raft configuration at index.
func (l *Log) Configured(index uint64, voters, learners []string) {
	l.addReplicated(index, Record{Event: "roles", Fields: []Field{{"voters", voters}, {"learners", learners}}})
}

// Restored records a gap if a snapshot has taken the node from one applied index to another, past entries that the log
// does not cover.
func (l *Log) Restored(from, to uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if first := max(from+1, l.accepted.next()); first <= to {
		l.pushLocked(newItem(changes, gap("snapshot", first, to), position{Cluster: l.accepted.Cluster, Index: to}))
	}
}

// Sync waits until the records up to an applied index are durable, so that a snapshot may replace their entries. It gives
// up if the Output fails or stalls. A restart before it has recovered then finds a gap.
func (l *Log) Sync(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, stallTime)
	defer cancel()
	l.flush(ctx, index)
}

// Event records a change that this node makes outside the Raft log.
func (l *Log) Event(name string, fields map[string]string) {
	r := Record{Event: name}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		r.Fields = append(r.Fields, Field{key, fields[key]})
	}
	l.Change(r)
}

// addReplicated queues the records of an entry, except those that an earlier process has written.
func (l *Log) addReplicated(index uint64, records ...Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, r := range records {
		at := position{l.accepted.Cluster, index, i + 1}
		if !at.after(l.accepted) {
			continue
		}
		if it := newItem(changes, r, at); l.fitsLocked(it) {
			l.pushLocked(it)
			continue
		}
		if l.dropLocked(changes, 1); l.overflow == nil {
			it := newItem(changes, gap("overflow", index, index), at)
			l.pushLocked(it)
			l.overflow = it
		}
		l.accepted, l.overflow.at, l.overflow.Fields[gapTo].Value = at, at, index
	}
}

// next returns the first index whose records may follow p.
func (p position) next() uint64 {
	if p.Seq != 0 {
		return p.Index
	}
	return p.Index + 1
}

// gapTo is the place of "to" in the fields of a gap.
const gapTo = 2

func gap(reason string, from, to uint64) Record {
	return Record{Event: "gap", Fields: []Field{{"reason", reason}, {"from", from}, {"to", to}}}
}
