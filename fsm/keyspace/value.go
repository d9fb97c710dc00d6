package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Value is a Collection or a long string.
type Value interface {
	Type() Type
	// Size estimates the value's memory in bytes when it is not inline. It must be fast and equal on every replica.
	Size() int
	// Overhead estimates the value's real memory beyond Size, from about the given number of pages.
	// It may be negative, and differs between replicas.
	Overhead(samples int) int
	// Clone returns a copy that may be modified independently. The receiver is never modified
	// again, and may be read concurrently with writes to the copy. Clone must be much faster than a
	// deep copy.
	Clone() Value
	// CloneCost returns the price of Clone and the first write to the clone, and about how many bytes they
	// copy apart from table pages. The steps must be equal on every replica.
	CloneCost() (steps, bytes int)
	// Track records later changes in log while the log is active, so that they can be undone.
	Track(log *dict.UndoLog)

	// Patchable reports whether a slot move may send the value's changes as edits, instead of the whole
	// value again. Otherwise Diff is not called.
	Patchable() bool
	// Diff emits the edits that turn base into the receiver, which descends from a clone of base. An edit
	// is not empty, and is valid only during the call.
	Diff(base Value, emit func(edit []byte))
	// Patch applies an edit from Diff, and adds offset to the log times in it. The edit is untrusted, and
	// every edit must leave a value that a snapshot can hold.
	Patch(edit []byte, offset int64) error
}

// Collection is a value of any type but string. Find and Edit are the only ways from a key to a Collection,
// so its commands do not depend on where it is stored.
type Collection interface {
	Value
	// Len returns the number of members. See Storage.KeepEmpty.
	Len() int
	// Parts calls fn with each part of the snapshot encoding, and stops at the first error. Parts
	// are non-empty, valid only during the call, and identical on equal replicas.
	Parts(fn func(part []byte) error) error
}

// Packable is implemented by a collection that is a single buffer until it outgrows its limits.
type Packable interface {
	Collection
	// Small reports whether the collection is a single buffer.
	Small() bool
	// TableHeaders bounds the memory that Size leaves out for a collection of that size that has just
	// outgrown its buffer. It must be equal on every replica.
	TableHeaders(size int) int
}

// treeCloneSteps is the price of forking a tree and copying one path in it.
const treeCloneSteps = 60

// PackedCloneCost is Value.CloneCost for a collection that is either one buffer or tables.
func PackedCloneCost(c Packable) (steps, bytes int) {
	if c.Small() {
		return c.Size() / 64, c.Size()
	}
	return treeCloneSteps, 0
}

// QueueCloneCost is Value.CloneCost for a tree that usually changes only at its ends.
func QueueCloneCost(c Collection) (steps, bytes int) {
	const page = 8 << 10
	return treeCloneSteps, min(c.Size(), 2*page)
}

// Loader builds a collection from the output of Collection.Parts. The input is untrusted, and a Loader must
// not be used after an error.
type Loader = LoaderOf[Collection]

// LoaderOf is a Loader whose result has a concrete type.
type LoaderOf[C Collection] interface {
	// Add consumes the next part without retaining it.
	Add(part []byte) error
	Done() (C, error)
}

// AsLoader returns l as a Loader.
func AsLoader[C Collection](l LoaderOf[C]) Loader { return erasedLoader[C]{l} }

type erasedLoader[C Collection] struct{ LoaderOf[C] }

// Done implements Loader.
func (l erasedLoader[C]) Done() (Collection, error) {
	c, err := l.LoaderOf.Done()
	if err != nil {
		return nil, err
	}
	return c, nil
}

// Validator accepts exactly the parts that a Loader accepts, but builds nothing. After Done, it is ready
// for the next collection.
type Validator interface {
	Add(part []byte) error
	Done() error
}
