package search

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/index"
)

// A build is one instance of an index. Only the holder of its owner's gate may change it, while there are no readers.
type build struct {
	owner *indexer
	def   *schema.Definition
	index *index.Index
	// misfits attributes the rejected keys to fields.
	misfits misfits

	extractor *extractor
	// rejected holds the covered keys whose values do not fit the schema.
	rejected      keySet
	rejectedBytes int64
	lastRejection rejection
	// oversized holds the rejected keys that needed more memory than one document could have, which was at least budget.
	oversized keySet
	budget    int64
	checked   time.Time // of the last retryOversized
}

// A rejection is why a key is not indexed.
type rejection struct{ Key, Reason string }

// A change is the state of a key, copied from a view.
type change struct {
	key     string
	doc     index.Document
	size    int   // of the key in the keyspace, or 0 if it does not exist
	covered bool  // the key exists and belongs in the index
	err     error // why doc could not be read
}

func newBuild(x *indexer) *build {
	ix, err := index.New(x.def)
	if err != nil { // package schema has validated the definition
		panic(fmt.Errorf("search: %w", err))
	}
	return &build{owner: x, def: x.def, index: ix, extractor: newExtractor(x.def)}
}

// read takes one stride of at most limit keys from the set, and returns their state in v.
func (b *build) read(v *fsm.PinnedState, keys *keySet, limit int) []change {
	changes, bytes := make([]change, 0, min(len(*keys), limit)), 0
	view := openKeys(v)
	b.extractor.maxBytes = maxDocumentBytes(b.owner.e.room())
	for key := range keys.drain {
		c, size := b.extractor.extract(view, key)
		changes, bytes = append(changes, c), bytes+size
		if view.ChargesForCold() { // the whole document may have come from disk, however little of it is indexed
			bytes += min(c.size, fsm.MaxColdSize)
		}
		if len(changes) == limit || errors.Is(c.err, index.ErrTooLarge) || bytes >= strideBytes {
			break
		}
	}
	return changes
}

// maxDocumentBytes returns the memory that one document may take while it is indexed, given the room for all indexes.
// Smaller documents matter only in sum, which the indexer checks after each stride.
func maxDocumentBytes(room int64) int64 { return max(room/2, 1<<20) }

// limit lowers the memory that the last document of a stride may take.
func (b *build) limit(d *index.Document, budget int64) {
	if cut := b.extractor.maxBytes - budget; cut > 0 {
		d.MaxBytes, b.extractor.maxBytes = max(d.MaxBytes-cut, 1), budget
	}
}

// retryOversized adds the oversized keys to a set if a document may now have clearly more memory.
func (b *build) retryOversized(into *keySet, budget int64) {
	if b.checked = time.Now(); budget-budget/5 > b.budget {
		for key := range b.oversized {
			into.add(key)
		}
		b.budget = budget
	}
}

// apply updates the index.
func (b *build) apply(changes []change) {
	for i := range changes {
		c := &changes[i]
		if c.covered && c.err == nil {
			var e *index.Entry
			if e, c.err = b.index.Analyze(c.doc); c.err == nil {
				c.err = b.index.Put(c.key, e)
			}
		}
		if !c.covered || c.err != nil {
			b.index.Delete(c.key)
		}
		b.misfits.record(c.key, c.err)
		b.recordOutcome(c.key, c.err)
	}
}

func (b *build) recordOutcome(key string, err error) {
	if _, was := b.rejected[key]; was {
		delete(b.rejected, key)
		delete(b.oversized, key)
		b.rejectedBytes -= int64(len(key) + keyOverhead)
	}
	if err != nil {
		b.rejected.add(key)
		b.rejectedBytes, b.lastRejection = b.rejectedBytes+int64(len(key)+keyOverhead), rejection{key, err.Error()}
	}
	if errors.Is(err, index.ErrTooLarge) {
		if len(b.oversized) == 0 || b.extractor.maxBytes < b.budget {
			b.budget = b.extractor.maxBytes
		}
		b.oversized.add(key)
	}
}

func (b *build) bytes() int64 { return b.index.Bytes() + b.rejectedBytes + b.misfits.bytes() }
