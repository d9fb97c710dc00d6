package shipper

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"reflect"
	"slices"
	"time"

	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/archive"
)

// A standby takes over once a change has been unarchived for the sum of the delays that apply.
const (
	deadWriterDelay = 2 * time.Second
	liveWriterDelay = 3500 * time.Millisecond // it may be partitioned from the store, or just slow
	rankDelay       = 400 * time.Millisecond  // for each live standby with a lower ID
	gapDelay        = 5 * time.Second         // this node would break the chain, and another may not
)

// chain is what an Archiver knows about the archive.
type chain struct {
	head      archive.Head // Cluster is empty until the head has been read
	movedAt   time.Time    // when another node's change of the head was last seen
	dueAt     time.Time    // head.Due by the local clock
	savedAt   time.Time    // when the last attempt to write the head ended
	segmentAt time.Time    // when the next segment may be written, unless it is full
	// writing is set while this node knows that the head is its own and names the last segment.
	writing bool
	// delayed is set if the head took so long to write that it may have replaced a successor's.
	delayed bool
	// unsaved is set if head has a change that the store lacks.
	unsaved bool
	// appended is set if the last step wrote a segment.
	appended   bool
	forked     bool // the head is not part of this node's history
	unreadable bool // the last attempt to read the head failed
	// stopRevoked is set once the store is known not to list this node as stopped.
	stopRevoked bool
	// retired is set once the store is known to say that this node's cluster is retired.
	retired bool
}

// step reads the head and, if it is this node's turn, writes a segment. It returns how long to wait
// before the next step.
func (a *Archiver) step(ctx context.Context, closing bool) (wait time.Duration, err error) {
	c, cluster := &a.chain, a.Source.Machine.ClusterID()
	if c.appended = false; cluster == "" || c.head.Cluster == cluster && !a.hasWork(closing) {
		return idle, nil
	}
	began := time.Now()
	defer func() { c.writing = c.writing && err == nil }() // a failed request may still take effect
	current, err := a.refresh(ctx, cluster)
	if c.unreadable && err == nil {
		// An outage must not count against the writer, or all nodes would take over at once when it ends.
		c.movedAt = time.Now().Add(maxBackoff)
	}
	if c.unreadable = err != nil; err != nil || !current {
		return interval, err
	}
	if !a.hasWork(closing) {
		return idle, nil
	}
	if wait := a.standby(closing); wait > 0 {
		return min(wait, a.Interval), nil
	}
	return a.update(ctx, began, closing)
}

// update is the writer's part of a step.
func (a *Archiver) update(ctx context.Context, began time.Time, closing bool) (wait time.Duration, err error) {
	c, through := &a.chain, a.confirmIdle(ctx, closing)
	if through == 0 && !a.hasChanges(closing) {
		return a.Interval, nil
	}
	if !c.writing || c.delayed {
		if wait := a.untilSave(); wait > 0 && !closing {
			return wait, nil
		}
		if err := a.claim(ctx); err != nil {
			return 0, err
		}
	}
	if through != 0 {
		c.head.Through, c.unsaved = through, true
	}
	if closing || !began.Before(c.segmentAt) || a.Tail.summary().bytes >= a.Tail.segmentBytes {
		if err := a.write(ctx, closing); err != nil {
			return 0, err
		}
	}
	if c.appended {
		c.segmentAt = began.Add(a.Interval)
	}
	if c.writing && (closing || c.unsaved && a.untilSave() <= 0) {
		if err := a.save(ctx, c.head, closing); err != nil {
			return 0, err
		}
	}
	switch {
	case a.Tail.summary().bytes >= a.Tail.segmentBytes:
		return 0, nil
	case !c.appended && !a.hasWork(closing):
		return idle, nil
	case c.segmentAt.After(began):
		return max(0, time.Until(c.segmentAt), a.untilSave()), nil
	}
	return max(interval, a.untilSave()), nil
}

func (a *Archiver) hasWork(closing bool) bool {
	return a.hasChanges(closing) || !closing && time.Until(a.chain.dueAt) <= 0
}

// hasChanges reports whether there is more to do than to confirm that the cluster is idle.
func (a *Archiver) hasChanges(closing bool) bool {
	h, b := &a.chain.head, a.Tail.summary()
	if h.Node == a.NodeID && (closing || a.chain.unsaved || h.Base.Index > h.Last.Index && b.last.Index > h.Last.Index) {
		return true
	}
	return !b.since.IsZero() || h.Base.Index == 0 && !closing
}

// refresh reads the head and drops the entries that it covers. current is false if this node cannot
// yet tell whether the head belongs to its history.
func (a *Archiver) refresh(ctx context.Context, cluster string) (current bool, err error) {
	c := &a.chain
	h, err := archive.ReadHead(ctx, a.Store, cluster)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, archive.ErrDamaged):
		c.writing, c.forked = false, false
		if h, err = a.rebuildHead(ctx, cluster); err != nil {
			return false, err
		}
		h.History = c.head.History
	case err != nil:
		return false, err
	case c.forked:
		return false, errForked
	case c.head.Cluster == cluster && (c.writing && h.Node == a.NodeID || h.Last.Index < c.head.Last.Index):
		// Either only this node has written, or a former writer's delayed upload set the head back.
		c.unsaved = c.unsaved || h.Node != a.NodeID
		a.Tail.trim(c.head.Last.Index)
		return true, nil
	case !reflect.DeepEqual(h, c.head):
		c.movedAt = time.Now()
	}
	if c.writing, c.unsaved = false, false; h.Last.Index > a.Source.Machine.Applied().Index {
		if _, err := a.Source.Cluster.FollowerBarrier(ctx); err != nil {
			return false, nil
		}
		if c.forked = h.Last.Index > a.Source.Machine.Applied().Index; c.forked {
			return false, errForked
		}
	}
	if c.forked = h.Last.Conflicts(archive.Point{Index: h.Last.Index, ID: a.Tail.id(h.Last.Index)}); c.forked {
		return false, errForked
	}
	if c.head.Cluster == cluster && h.Last.Index == 0 && c.head.Last.Index != 0 {
		a.reportGap(c.head.Last, "its files were deleted")
	}
	if h.Due != c.head.Due || c.dueAt.IsZero() {
		c.dueAt = time.Now().Add(min(max(-h.Overdue(a.Wall()), 0), maxIdleInterval))
	}
	c.head = h
	a.Tail.trim(h.Last.Index)
	return true, nil
}

// rebuildHead derives a head without a writer from the names of the files.
func (a *Archiver) rebuildHead(ctx context.Context, cluster string) (archive.Head, error) {
	h := archive.Head{Cluster: cluster}
	listings, err := archive.List(ctx, a.Store, cluster)
	if err != nil || len(listings) == 0 {
		return h, err
	}
	if files := slices.Concat(listings[0].Segments, listings[0].Bases); len(files) > 0 {
		newest := slices.MaxFunc(files, func(a, b archive.File) int { return cmp.Compare(a.Last.Index, b.Last.Index) })
		if err := a.checkKey(ctx, newest); err != nil {
			return h, err
		}
	}
	if ranges := listings[0].Ranges(); len(ranges) > 0 {
		r := ranges[len(ranges)-1]
		h.Start, h.Last, h.Base = r.From.Index, r.To, r.Bases[len(r.Bases)-1].Last
	}
	return h, nil
}

// standby returns how much longer this node must leave the work to others.
func (a *Archiver) standby(closing bool) time.Duration {
	c, b := &a.chain, a.Tail.summary()
	if c.writing {
		return 0
	}
	var delay time.Duration
	slack := 2 * (a.Interval - interval) // for the writer to write, and for this node to see it
	writerAlive, others := false, false
	for _, m := range a.Members() {
		switch others = others || m.ID != a.NodeID; {
		case m.ID == a.NodeID || !m.Alive || m.Missed:
		case m.ID == c.head.Node:
			writerAlive = true
		case m.ID < a.NodeID:
			delay += rankDelay
		}
	}
	switch {
	case writerAlive && (closing || b.since.IsZero() && c.head.Base.Index == 0): // it may be writing the base
		return interval
	case writerAlive:
		delay += liveWriterDelay + slack
	case closing || c.head.Node == a.NodeID:
		delay = 0
	case c.head.Node != "":
		delay += deadWriterDelay + slack
	}
	if others && c.head.Last.Index != 0 && c.head.Last.Index < b.after.Index {
		delay += gapDelay
	}
	// The head moved up to an interval before this node saw it. Allowing for that keeps the standbys'
	// deadlines in the order of their ranks.
	since := c.movedAt.Add(-a.Interval)
	if due := cmp.Or(b.since, c.dueAt); due.After(since) {
		since = due
	}
	if delay == 0 {
		return 0
	}
	return time.Until(since.Add(delay))
}

// claim makes this node the writer. The previous writer may have stored a segment without updating
// the head, so claim first looks for such segments.
func (a *Archiver) claim(ctx context.Context) error {
	h := a.chain.head
	for h.Last.Index != 0 {
		next, ok, err := archive.Next(ctx, a.Store, h.Cluster, h.Last.Index)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		if err := a.checkKey(ctx, next); err != nil {
			return err
		}
		h.Last = next.Last
	}
	if h.Last.ID == 0 {
		h.Last.ID = a.Tail.id(h.Last.Index)
	}
	first, previous := h.Last.Index == 0, h.Node
	if first {
		h = a.newChain()
	}
	if key := a.Source.Keys.Primary(); h.Key != key {
		h.Key, h.Rekey = key, true
	}
	h.Node = a.NodeID
	if err := a.save(ctx, h, false); err != nil {
		return err
	}
	if a.chain.writing = true; first || previous != a.NodeID {
		a.Log.Info("archiving changes", "to", a.Store.Location(""), "after-index", h.Last.Index)
	}
	return nil
}

// newChain returns the head of a chain that starts at the last applied entry and awaits its base.
func (a *Archiver) newChain() archive.Head {
	last := a.Tail.summary().last
	return archive.Head{
		Cluster: a.chain.head.Cluster, Node: a.NodeID, Last: last, Start: last.Index, Key: a.Source.Keys.Primary(), History: a.chain.head.History,
	}
}

// checkKey keeps this node from continuing after a file that it cannot decrypt. Normally the head does
// that, but the head may be lost, or replaced by a former writer's delayed upload.
func (a *Archiver) checkKey(ctx context.Context, f archive.File) error {
	if err := agefile.CheckKey(ctx, a.Store, f.Name()); !archive.IsLost(err) {
		return err
	}
	return nil
}

// write stores the next segment, or starts a new chain. The caller saves the head.
func (a *Archiver) write(ctx context.Context, closing bool) error {
	c := &a.chain
	h, b := c.head, a.Tail.summary()
	if h.Last.Index < b.after.Index {
		a.advance(a.newChain())
		a.reportGap(h.Last, "the next entries are no longer available, because the store was unreachable or too slow, or this node was down")
		return nil
	}
	s, err := a.Tail.segment(h.Cluster, h.Last)
	if s == nil || b.since.IsZero() && !closing && h.Base.Index <= h.Last.Index {
		return err
	}
	began, data := time.Now(), s.Encode()
	if err := a.Store.Put(ctx, s.File().Name(), data); err != nil {
		return err
	}
	h.Last, h.Logged, c.appended = s.Entries[len(s.Entries)-1].Point, h.Logged+int64(len(data)), true
	if time.Since(began) > interval { // another node may have taken over meanwhile
		if now, err := archive.ReadHead(ctx, a.Store, h.Cluster); err == nil && now.Node != a.NodeID && now.Last.Index >= h.Last.Index {
			c.writing = false
			return nil
		}
	}
	a.advance(h)
	return nil
}

// advance adopts h and drops the entries that it covers.
func (a *Archiver) advance(h archive.Head) {
	a.chain.head, a.chain.unsaved = h, true
	a.Tail.trim(h.Last.Index)
}
