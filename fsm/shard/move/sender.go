package move

import (
	"encoding/binary"
	"errors"
	"iter"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
)

// Access calls fn with the current keyspace, between log entries and under a lock.
type Access func(fn func(*keyspace.Space))

// Sender is the shard.Stream of the keys in a range of slots. It is not safe for concurrent use.
type Sender struct {
	write  Access
	export *keyspace.Export
	load   func() // reads the cold values of the next batch, which must not happen under the lock
	buf    []byte // reused for each batch of small keys
	unsent []byte // encoded, but not yet returned

	// large holds the detached values, which are encoded without the lock. While large[0] is being sent, pull
	// returns its next bytes, and large[0].Detached estimates the bytes left.
	large []keyspace.Exported
	pull  func() ([]byte, bool)
	stop  func()

	pass               int
	thisPass, lastPass int64 // bytes returned
}

// NewSender returns a Sender of the keys in r. write must take the exclusive lock. If patches is set, the
// stream has patch records, and is complete only once the slots are frozen.
func NewSender(write Access, r shard.Range, patches bool) *Sender {
	s := &Sender{write: write}
	write(func(keys *keyspace.Space) {
		s.export = keys.NewExport(r, patches)
		s.load = s.export.Prefetch()
	})
	return s
}

// Next implements shard.Stream.
func (s *Sender) Next(limit int) (payload []byte, err error) {
	for more := true; len(payload) < limit; {
		switch {
		case len(s.unsent) > 0:
			n := min(len(s.unsent), limit-len(payload))
			payload, s.unsent = append(payload, s.unsent[:n]...), s.unsent[n:]
			s.thisPass += int64(n)
		case len(s.large) > 0:
			s.continueLarge()
		case !more:
			return payload, nil
		default:
			if more, err = s.readBatch(); err != nil {
				return nil, err
			}
		}
	}
	return payload, nil
}

// Pending implements shard.Stream.
func (s *Sender) Pending() (bytes int64) {
	s.write(func(*keyspace.Space) { bytes = s.export.Pending() })
	for i := range s.large {
		bytes += int64(max(s.large[i].Detached, 1))
	}
	return bytes + int64(len(s.unsent))
}

// Lag returns the bytes of the latest pass over the changed keys. It falls from pass to pass while the stream
// is read faster than the keys change. ok is false until every key has been sent once.
func (s *Sender) Lag() (bytes int64, ok bool) { return max(s.thisPass, s.lastPass), s.pass > 0 }

// Close implements shard.Stream.
func (s *Sender) Close() {
	if s.stop != nil {
		s.stop()
	}
	s.unsent, s.large = nil, nil
	s.write(func(*keyspace.Space) { s.export.Close() })
}

func (s *Sender) readBatch() (more bool, err error) {
	s.load()
	s.buf = s.buf[:0]
	addPart := func(part []byte) error {
		s.buf = appendFrame(s.buf, part)
		return nil
	}
	s.write(func(keys *keyspace.Space) {
		more, err = s.export.Read(keys, func(k *keyspace.Exported) {
			if k.Detached > 0 {
				s.large = append(s.large, *k)
				return
			}
			s.buf = appendHeader(s.buf, k)
			_ = eachPart(&k.Item, addPart) // addPart never fails
		})
		s.load = s.export.Prefetch()
		if pass := s.export.Pass(); pass != s.pass {
			s.pass, s.thisPass, s.lastPass = pass, 0, s.thisPass
		}
	})
	s.unsent = s.buf
	return more, err
}

func (s *Sender) continueLarge() {
	if s.pull == nil {
		s.pull, s.stop = iter.Pull(encode(&s.large[0]))
	}
	var ok bool
	if s.unsent, ok = s.pull(); ok {
		s.large[0].Detached -= len(s.unsent)
		return
	}
	s.large[0] = keyspace.Exported{}
	s.large, s.pull, s.stop = s.large[1:], nil, nil
}

// minChunk is how much of a detached value is encoded at a time.
const minChunk = 32 << 10

var errStopped = errors.New("stopped")

// encode yields the record of a key in chunks, each valid until the next.
func encode(k *keyspace.Exported) iter.Seq[[]byte] {
	if k.Base != nil {
		return encodePatches(k)
	}
	return func(yield func([]byte) bool) {
		buf := appendHeader(nil, k)
		_ = eachPart(&k.Item, func(part []byte) error { // the only error is errStopped
			if buf = appendFrame(buf, part); len(buf) >= minChunk || len(part) == 0 {
				if !yield(buf) {
					return errStopped
				}
				buf = buf[:0]
			}
			return nil
		})
	}
}

// encodePatches yields the patch records of a key. Only the last has its deadline, so that the key cannot expire
// between them.
func encodePatches(k *keyspace.Exported) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if k.Start != nil {
			for chunk := range encode(k.Start) {
				if !yield(chunk) {
					return
				}
			}
		}
		defer recoverStopped()
		undated := *k
		undated.ExpireAt = 0
		var edits, buf []byte
		flush := func(header *keyspace.Exported, size int) {
			buf = appendHeader(buf[:0], header)
			edits = appendFrame(appendFrame(edits, binary.AppendUvarint(nil, uint64(size))), nil)
			if !yield(buf) || !yield(edits) {
				panic(errStopped) // Diff cannot be stopped otherwise, and may have a long value left to read from disk
			}
			edits = edits[:0]
		}
		flush(k, k.Diff(func(edit []byte) {
			if edits = appendFrame(edits, edit); len(edits) >= max(minChunk, len(k.Key)) {
				flush(&undated, 0)
			}
		}))
	}
}

func recoverStopped() {
	if r := recover(); r != nil && r != any(errStopped) {
		panic(r)
	}
}

// Measure returns the longest prefix of r whose keys take at most limit bytes, but at least one slot, and its
// size. It releases the lock every few thousand keys.
func Measure(read Access, r shard.Range, limit int64) (prefix shard.Range, bytes int64) {
	const keysPerLock = 2048
	for slot := r.First; slot <= r.Last; slot++ {
		total := bytes
		for walk := keyspace.NewWalk(shard.Range{First: slot, Last: slot}); !walk.Done(); {
			read(func(keys *keyspace.Space) { total += walk.Measure(keys, keysPerLock) })
			if total > limit && slot > r.First {
				return shard.Range{First: r.First, Last: slot - 1}, bytes
			}
		}
		bytes = total
	}
	return r, bytes
}
