package keyspace

import (
	"encoding/binary"
	"errors"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Run loads consecutive keys of one database from a snapshot. The Runs of a Space may be filled
// concurrently, while nothing else uses the Space. A Run must not be used after an error.
type Run interface {
	// Loader returns the Loader for the next key's collection.
	Loader(t Type) (Loader, error)
	// Add adds a key. It copies Key and Value, and takes ownership of Long and Members.
	Add(it *Item) error
	// Join moves the keys of next, which must be of the same kind, to the end of this Run.
	Join(next Run) error
	// Finish makes the keys the content of db, which must be empty, and returns their number. The Run
	// is empty afterwards.
	Finish(db int) int
}

// An IndexBuilder is a Loader or Run that builds an index in Done or Finish, when its input has ended.
type IndexBuilder interface {
	// IndexMemory estimates the bytes that building the index would allocate now.
	IndexMemory() int
}

// IndexMemory returns what a Loader or Run has yet to allocate for its indexes.
func IndexMemory(builder any) int {
	if b, is := builder.(IndexBuilder); is {
		return b.IndexMemory()
	}
	return 0
}

// IndexMemory implements IndexBuilder.
func (l erasedLoader[C]) IndexMemory() int { return IndexMemory(l.LoaderOf) }

var errDuplicateKey = errors.New("duplicate key")

// NewRun returns an empty Run. It is fastest for keys in the order of Snapshot.Each.
func (s *Space) NewRun() Run { return &tableRun{space: s} }

// tableRun is a Run that builds the database's tables.
type tableRun struct {
	space   *Space
	loaders [MaxTypes]Loader // created on first use
	keys    dict.Builder
	inline  []byte // buffer for an inline collection
	runTotals
}

// runTotals holds the sums over a Run's keys.
type runTotals struct {
	usage      usage
	fieldsOnly int
	labels     int
	cold       coldTotals
	indexed    [len(indexKinds)]int // records for each deadline index
	indexedLen int                  // the total length of their keys
}

// indexKinds describes the deadline indexes of a database, in the order of meta.indexPositions.
var indexKinds = [...]struct {
	of   func(d *database) *deadlineIndex
	data func(pos uint64, r dict.Record) []byte
}{
	{of: func(d *database) *deadlineIndex { return &d.logDeadlines }},
	{of: func(d *database) *deadlineIndex { return &d.wallDeadlines }},
	{of: func(d *database) *deadlineIndex { return &d.fieldDeadlines }},
	{of: func(d *database) *deadlineIndex { return &d.dualDeadlines }, data: wallDeadlineData},
}

func wallDeadlineData(_ uint64, r dict.Record) []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(-metaOf(r.Data).expireAt))
}

// indexPositions returns the key's position in each deadline index, or 0 where it has none. It must
// agree with database.reschedule.
func (m *meta) indexPositions() [len(indexKinds)]int64 {
	byLog, byWall := m.deadlines()
	dual := byLog
	if byWall == 0 {
		dual = 0
	}
	return [...]int64{byLog, byWall, m.first, dual}
}

// Loader implements Run.
func (r *tableRun) Loader(t Type) (Loader, error) {
	row, err := r.space.types.collection(t)
	if err != nil {
		return nil, err
	}
	if r.loaders[t] == nil {
		r.loaders[t] = r.space.newLoader(row)
	}
	return r.loaders[t], nil
}

// Add implements Run.
func (r *tableRun) Add(it *Item) error {
	if it.Stub != nil {
		return r.addStub(it)
	}
	c, err := r.space.contentOf(it, &r.inline)
	if err != nil {
		return err
	}
	c.setFieldDeadlines()
	var h header
	head := h.set(c.meta, c.kind)
	record, stamp := dict.Record{Key: it.Key, Data: c.inline, Ref: c.obj}, head
	if r.space.tier != nil {
		if data, obj, cold := r.space.spillWhileLoading(len(it.Key), head, &c.body); cold {
			record.Data, record.Ref, stamp = data, obj, nil
			r.cold.add(len(it.Key), data, obj, 1)
		}
	}
	if !r.keys.Add(r.space.position(it.Key), stamp, record) {
		return errDuplicateKey
	}
	r.usage = r.usage.plus(c.usage(len(it.Key), len(head)))
	r.labels += labelsOf(c.obj).Len()
	if c.expireAt != 0 || c.first != 0 {
		r.countDeadlines(it.Key, &c.meta)
	}
	return nil
}

// addStub is Add for a value that stays in its file.
func (r *tableRun) addStub(it *Item) error {
	if err := r.space.types.checkStub(it); err != nil {
		return err
	}
	var h header
	m := meta{version: it.Version, expireAt: it.ExpireAt}
	if times := it.Stub.Times; times != nil {
		m.first, m.last = times.First, times.Last
	}
	data, obj := it.Stub.record(h.set(m, Type(it.Type)))
	if !r.keys.Add(r.space.position(it.Key), nil, dict.Record{Key: it.Key, Data: data, Ref: obj}) {
		return errDuplicateKey
	}
	r.cold.add(len(it.Key), data, obj, 1)
	r.usage = r.usage.plus(recordUsage(len(it.Key), data, obj))
	r.countDeadlines(it.Key, &m)
	return nil
}

func (r *tableRun) countDeadlines(key []byte, m *meta) {
	for i, pos := range m.indexPositions() {
		if pos != 0 {
			r.indexed[i]++
			r.indexedLen += len(key)
		}
	}
	if m.expireAt == 0 && m.last != 0 {
		r.fieldsOnly++
	}
}

// Join implements Run.
func (r *tableRun) Join(next Run) error {
	other := next.(*tableRun)
	if !r.keys.Join(&other.keys) {
		return errDuplicateKey
	}
	r.usage = r.usage.plus(other.usage)
	r.fieldsOnly += other.fieldsOnly
	r.labels += other.labels
	r.indexedLen += other.indexedLen
	r.cold.merge(&other.cold)
	for i, n := range other.indexed {
		r.indexed[i] += n
	}
	other.runTotals = runTotals{}
	return nil
}

// IndexMemory implements IndexBuilder.
func (r *tableRun) IndexMemory() int {
	records := 0
	for _, n := range r.indexed {
		records += n
	}
	return dict.IndexMemory(records, r.indexedLen) + r.labels*LabelCost
}

// SpillLoaded moves all values that s has loaded so far to disk. That includes the values still in run, the unfinished
// Run for database db. run must come from NewRun, and no other Run may be in use. SpillLoaded calls proceed between
// steps, and stops if proceed returns false or the disk fails.
func (s *Space) SpillLoaded(run Run, db int, proceed func() bool) {
	if r := run.(*tableRun); r.keys.Len() > 0 {
		d := r.install(db)
		defer func() {
			r.keys.Resume(d.keys)
			r.cold = d.cold
		}()
	}
	defer func(was bool) { s.spillsExpiring = was }(s.spillsExpiring)
	s.spillsExpiring = true // s is not configured yet; take the same values as spillWhileLoading
	pass := Spill{MaxVersion: s.counter, Pages: true, IdleVersion: s.counter}
	for {
		moreKeys := pass.Collect(s)
		if pass.Store() != nil {
			return
		}
		pass.Swap(s)
		if morePages, err := pass.Finish(); err != nil || !moreKeys && !morePages || !proceed() {
			return
		}
	}
}

// install moves the keys into db, without their indexes.
func (r *tableRun) install(db int) *database {
	d := r.space.open(db)
	d.keys, d.fieldsOnly, d.hidden = r.keys.Table(), r.fieldsOnly, new(hiddenCache)
	d.grow(r.usage.minus(d.usage))
	d.keys.Track(&r.space.log)
	d.keys.Substitutes, d.cold, r.space.coldOutdated = true, r.cold, true
	return d
}

// Finish implements Run.
func (r *tableRun) Finish(db int) int {
	d := r.install(db)
	var indexer dict.Indexer
	for i, kind := range indexKinds {
		if r.indexed[i] == 0 {
			continue
		}
		position := func(rec dict.Record) (uint64, bool) {
			m := metaOf(rec.Data)
			pos := m.indexPositions()[i]
			return uint64(pos), pos != 0
		}
		index := kind.of(d)
		index.Table, _ = indexer.Build(d.keys, dict.Index{Len: r.indexed[i], Position: position, Data: kind.data}) // keys are unique
		index.Track(&r.space.log)
	}
	if r.labels > 0 {
		d.indexLabels()
	}
	r.runTotals = runTotals{}
	return d.keys.Len()
}
