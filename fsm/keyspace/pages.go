package keyspace

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
)

// Paged is implemented by a collection that can keep runs of its members in cold pages. Which runs are cold differs
// between replicas, so no other method may depend on it, nor may what Track logs if dict.UndoLog.Paged is set. The
// Loader of its type must be a PagedLoader. See "Cold pages" in DESIGN.md.
type Paged interface {
	Collection
	ColdParts
	// ColdSize returns the total cold.Page.Saved of its pages. It must be fast.
	ColdSize() int
	// MaySpill reports whether Spill could have work. It must be fast.
	MaySpill(p *cold.Pager) bool
	// Spill turns the runs that p wants into pages, until p is done. It counts as a write.
	Spill(p *cold.Pager)
}

// PagedLoader is the Loader of a Paged collection.
type PagedLoader interface {
	Loader
	// AddPage is ColdPartLoader.AddCold for a page in store.
	AddPage(summary []byte, ref cold.Ref, store *cold.Store) error
	// Sizes returns the Size and ColdSize of what has been added since Done.
	Sizes() (size, coldSize int)
	// Spill is Paged.Spill for the same.
	Spill(p *cold.Pager)
}

// ColdParts is implemented by a collection whose snapshot can refer to its cold pages.
type ColdParts interface {
	// LocalParts is like Parts, but passes a cold page as a short summary with a location that is not zero. The bytes
	// at that location are one part, which a Loader accepts in place of the summary.
	LocalParts(fn func(part []byte, ref cold.Ref) error) error
}

// ColdPartLoader is implemented by the Loaders of Runs that accept the output of LocalParts, and by their Validators.
type ColdPartLoader interface {
	// AddCold consumes the summary of a page without retaining it, and does not read the page.
	AddCold(summary []byte, ref cold.Ref) error
}

// LocalPart passes a page to the function of LocalParts.
func LocalPart(page *cold.Page, summary []byte, fn func(part []byte, ref cold.Ref) error) error {
	ref, unwritten := page.Locate()
	if unwritten != nil {
		return fn(unwritten, cold.Ref{})
	}
	return fn(summary, ref)
}

// AddCold implements ColdPartLoader.
func (d discardingLoader) AddCold(summary []byte, ref cold.Ref) error {
	if v, ok := d.Validator.(ColdPartLoader); ok {
		return v.AddCold(summary, ref)
	}
	return errors.New("a value of this type has no cold pages")
}

// coldSizeOf returns the ColdSize of an object, which may be nil.
func coldSizeOf(o *object) int {
	if o != nil {
		if p, is := o.Value.(Paged); is {
			return p.ColdSize()
		}
	}
	return 0
}

// mayHavePages reports whether some replica may have cold pages of an object, which may be nil.
func mayHavePages(o *object) bool {
	if o == nil || o.Size < cold.MinPage {
		return false
	}
	_, is := o.Value.(Paged)
	return is
}

// maxWholePaged is the size up to which a Paged value goes cold as a whole, if its type allows that. Any write brings
// all of it back.
const maxWholePaged = 4 * cold.PageSize

// spillsInPages reports whether an object, which may be nil, must not go cold as a whole.
func spillsInPages(o *object) bool {
	return coldSizeOf(o) > 0 || mayHavePages(o) && o.Size > maxWholePaged
}

// addPages is coldTotals.add for an object that is no stub. The value may have changed since it was added, so the totals
// remember what they have counted.
func (c *coldTotals) addPages(o *object, sign int64) bool {
	counted, now := c.paged.Get(o), 0
	if sign > 0 {
		now = coldSizeOf(o)
	}
	if counted == 0 && now == 0 {
		return false
	}
	c.paged.Set(o, now)
	c.keys, c.freed.full = c.keys+sign, c.freed.full+int64(now-counted)
	return true
}

// recountPages follows a change to an object in place.
func (d *database) recountPages(key []byte, o *object) {
	switch counted := d.cold.paged.Get(o); {
	case counted != coldSizeOf(o):
		if lost := counted - coldSizeOf(o); lost > 0 {
			// Cold pages that are gone were either thawed or deleted. At most the part now in memory was thawed.
			d.noteThaw(key, min(lost, o.Size-coldSizeOf(o)))
		}
		d.forgetCold(key, nil, o)
		d.countCold(key, nil, o, 1)
	case counted != 0 && d.space.log.Active():
		d.touch(key) // Undo may thaw pages
	}
}

// PagedBytes returns the part of ColdStats.Bytes that is in pages.
func (s *Space) PagedBytes() (bytes int64) {
	for _, d := range s.dbs {
		bytes += d.cold.paged.Sum()
	}
	return bytes
}

// spillPages spills the value of a key, if that is still Paged.
func (d *database) spillPages(v *spilled, pager *cold.Pager) {
	s := d.space
	r, ok := d.keys.Get(v.pos, v.key)
	if !ok || r.Ref == nil {
		return
	}
	o := r.Ref
	if value, is := o.Value.(Paged); !is || !value.MaySpill(pager) {
		return
	}
	if !s.epochs.Owns(o.Epoch) {
		o = &object{Value: s.writableCopy(o), Epoch: s.epochs.Now(), Size: o.Size}
		d.put(place{pos: v.pos}, v.key, content{metaOf(r.Data), body{nil, o, typeOf(r.Data)}})
	}
	o.Value.(Paged).Spill(pager)
	s.workspace.Cursor.Forget() // it may point into the original of a copy, which has all the spilled pages
	d.recountPages(v.key, o)
}

// newLoader returns a Loader for a snapshot. With tiering, it spills the pages that exceed the budget.
func (s *Space) newLoader(row *Storage) Loader {
	l := row.NewLoader(s.workspace)
	if paged, is := l.(PagedLoader); is && s.tier != nil {
		return &spillingLoader{PagedLoader: paged, store: s.tier, spillsWhole: row.Spills}
	}
	return l
}

// spillingLoader spills a value while it loads, because one value may exceed the memory.
type spillingLoader struct {
	PagedLoader
	store       *cold.Store
	spillsWhole bool
	unchecked   int // bytes of parts since the last check
	counted     int // this value's share of store.Loaded
}

// Add implements Loader.
func (l *spillingLoader) Add(part []byte) error {
	const checkEvery = 256 << 10
	if err := l.PagedLoader.Add(part); err != nil {
		return err
	}
	if l.unchecked += len(part); l.unchecked >= checkEvery {
		l.unchecked = 0
		l.spill(false)
	}
	return nil
}

// AddCold implements ColdPartLoader.
func (l *spillingLoader) AddCold(summary []byte, ref cold.Ref) error {
	return l.AddPage(summary, ref, l.store)
}

// Done implements Loader.
func (l *spillingLoader) Done() (Collection, error) {
	l.spill(true)
	l.count(0) // the Run counts the finished value
	l.unchecked = 0
	return l.PagedLoader.Done()
}

func (l *spillingLoader) spill(short bool) {
	size, coldSize := l.Sizes()
	if l.count(size - coldSize); !l.store.Full() || l.spillsWhole && size <= maxWholePaged && coldSize == 0 {
		return
	}
	pager := l.store.NewWritingPager()
	pager.Short = short
	l.Spill(pager)
	size, coldSize = l.Sizes()
	l.count(size - coldSize)
}

func (l *spillingLoader) count(hot int) {
	l.store.Loaded.Add(int64(hot - l.counted))
	l.counted = hot
}

// rebase lets a long value be sent as edits to an empty one, because the receiver cannot spill an unfinished record.
func (x *Export) rebase(k *Exported, o *object) {
	s := x.space
	if x.patches && s.coldCharges && k.Base == nil && o.Size > cold.MaxSize && mayHavePages(o) && valueOf(o).Patchable() {
		empty := s.types.rows[k.Type].New(s.workspace)
		k.Base, k.Start = empty, &Exported{Item: Item{Key: k.Key, Type: k.Type, Members: empty}, DB: k.DB}
		if s.types.Discards(empty) {
			k.Start.Members, k.Start.Deleted = nil, true
		}
	}
}

// FindPaged returns the collection at a key if it is a C that has cold pages. It reads nothing from disk.
func FindPaged[C Paged](v *View, key []byte) (c C, ok bool) {
	if r, found := v.lookup(key); found && coldSizeOf(r.Ref) > 0 {
		c, ok = r.Ref.Value.(C)
	}
	return c, ok
}
