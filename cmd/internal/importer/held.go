package importer

import (
	"slices"
	"sync"

	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// heldFile is the content of an RDB file, kept in memory from the check until it is sent. The file is
// then parsed only once, and its keys can be sent in the order in which the nodes store them. A
// node appends such keys to its last page, without searching, copying or splitting pages.
type heldFile struct {
	spare int64 // bytes that it may still take; negative once the content has been dropped

	// The commands of ordinary keys collect in batch. Another core moves the previous batch into keys,
	// because the nodes are idle until the whole file is read.
	batch, previous []byte
	keys            slotSorter
	moving          sync.WaitGroup // keys and previous are in use until it is done
	charged         int            // the part of keys.allocated that spare reflects

	count   int64 // of those commands
	expired int64
	// The records that Load.sendRecord must see: those without a key, and the keys that are large
	// or may cause a message.
	head, tail []rdb.Record
}

// recordOverhead is about the memory of a Record without its key and value.
const recordOverhead = 256

// newHeldFile returns nil unless the file is likely to fit into memory and goes to a single group.
// Several groups must receive their keys at the same time.
func (l *Load) newHeldFile() *heldFile {
	if l.size > l.Spare || l.DryRun || l.Force || l.targets.sharded() {
		return nil
	}
	return &heldFile{spare: l.Spare}
}

// complete reports whether h holds everything that was added. h may be nil.
func (h *heldFile) complete() bool { return h != nil && h.spare >= 0 }

// take reports whether n more bytes fit. Otherwise it drops the content.
func (h *heldFile) take(n int) bool {
	if h.complete() {
		if h.spare -= int64(n); h.spare < 0 {
			h.moving.Wait()
			h.batch, h.previous, h.keys, h.head, h.tail = nil, nil, slotSorter{}, nil, nil
		}
	}
	return h.complete()
}

// addKey adds a selected key, given the command from converter.key.
func (h *heldFile) addKey(r *rdb.Record, c importstep.Command) {
	if !h.complete() {
		return
	}
	if len(r.Lost) > 0 || r.Kind == rdb.Stream || r.Part != rdb.Whole || argsSize(c.Args) > stepSize {
		h.addRecord(r)
		return
	}
	h.count++
	if h.batch = importstep.Append(h.batch, c); len(h.batch) >= stepSize {
		h.moveBatch()
	}
}

// moveBatch starts to move the batch into keys, after the previous batch has arrived.
func (h *heldFile) moveBatch() {
	h.moving.Wait()
	grown := h.keys.allocated - h.charged
	if h.charged += grown; !h.take(grown) {
		return
	}
	h.batch, h.previous = h.previous[:0], h.batch
	h.moving.Go(func() { h.keys.addAll(h.previous) })
}

// addExpired counts a selected key that has expired.
func (h *heldFile) addExpired() {
	if h != nil {
		h.expired++
	}
}

// addRecord adds a copy of r.
func (h *heldFile) addRecord(r *rdb.Record) {
	if !h.take(len(r.Key) + len(r.Value) + recordOverhead) {
		return
	}
	clone := *r
	clone.Key, clone.Value, clone.Lost = slices.Clone(r.Key), slices.Clone(r.Value), slices.Clone(r.Lost)
	if isKey(r) {
		h.tail = append(h.tail, clone)
	} else {
		h.head = append(h.head, clone)
	}
}

// sendHeld is sendRecords for a file that is held in memory.
func (l *Load) sendHeld(h *heldFile, now int64) error {
	h.moving.Wait()
	h.keys.addAll(h.batch)
	l.expired += h.expired
	if err := l.sendEach(h.head, now); err != nil {
		return err
	}
	// Between existing keys, ascending inserts would leave every page half full.
	if to := l.targets[0]; to.empty || l.Flush && l.unfiltered() {
		h.keys.position = fsm.KeyOrder(to.ID())
	}
	g, total := l.w.home(), h.keys.size
	g.keys.adopt(&h.keys, h.count)
	for g.keys.held.size > 0 {
		if err := g.keys.release(g.writer, max(g.keys.held.size-stepSize, 0)); err != nil {
			return err
		}
		sent := total - g.keys.held.size
		part := float64(sent) / float64(total)
		l.out.progress(func(line *progress.Line) { line.Show(int64(part*float64(h.count)), int64(sent), part) })
	}
	g.keys.held = slotSorter{}
	return l.sendEach(h.tail, now)
}

func (l *Load) sendEach(records []rdb.Record, now int64) error {
	for i := range records {
		if err := l.sendRecord(&records[i], now); err != nil {
			return err
		}
		records[i] = rdb.Record{}
	}
	return nil
}
