package keyspace

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Signals collects, in order, the keys that may unblock a client; see Storage.Signals and Txn.Signal. It may
// contain extra keys but never misses one.
type Signals struct {
	list  []Signal
	keys  []byte      // backs the keys in list
	known *keyOffsets // nil until keys has maxSignalBytes
}

// keyOffsets maps a key to its offset in Signals.keys.
type keyOffsets struct {
	table *dict.Table
	ws    dict.Workspace
}

// maxSignalBytes is the size from which Signals stores each key only once. A short command can signal a long key that it
// does not name, such as the destination of a compaction rule, once for each of its arguments.
const maxSignalBytes = 1 << 20

// Signal names a key that may unblock a client.
type Signal struct {
	DB  int
	Key []byte // nil for all keys of the database
}

// List returns the collected signals. They are valid until Reset.
func (s *Signals) List() []Signal { return s.list }

// Reset discards the collected signals.
func (s *Signals) Reset() {
	if cap(s.list) > maxRetainedEvents || cap(s.keys) > maxRetainedEvents*64 {
		s.list, s.keys = nil, nil
	}
	clear(s.list)
	s.list, s.keys, s.known = s.list[:0], s.keys[:0], nil
}

func (s *Signals) add(db int, key []byte) {
	if s.keys == nil {
		s.keys = make([]byte, 0, 64) // an empty key must not be nil, which means all keys
	}
	start := s.offsetFor(key)
	end := start + len(key)
	if start == len(s.keys) {
		s.keys = append(s.keys, key...) // earlier signals stay valid if the buffer grows
	}
	s.list = append(s.list, Signal{db, s.keys[start:end:end]})
}

// offsetFor returns the offset of key in s.keys. If that is the length of s.keys, the caller must append key.
func (s *Signals) offsetFor(key []byte) int {
	if len(s.keys) < maxSignalBytes {
		return len(s.keys)
	}
	if s.known == nil {
		s.known = &keyOffsets{table: dict.New()}
	}
	k := s.known
	pos := k.ws.Hasher.Hash(key)
	if r, ok := k.table.Get(pos, key); ok {
		return int(binary.LittleEndian.Uint64(r.Data))
	}
	k.ws.PutAt(k.table, pos, key, binary.LittleEndian.AppendUint64(nil, uint64(len(s.keys))))
	return len(s.keys)
}

// SetSignals sets the destination for the signals of s. A nil destination stops collection.
func (s *Space) SetSignals(to *Signals) { s.signals = to }

// SignalAll signals all keys of a database.
func (s *Space) SignalAll(db int) {
	if s.signals != nil {
		s.signals.list = append(s.signals.list, Signal{DB: db})
	}
}

// Signal reports a change in place that may unblock a client, such as a new stream entry.
func (t *Txn) Signal(key []byte) {
	if t.space.signals != nil {
		t.space.signals.add(t.index, key)
	}
}

// canUnblock reports whether storing or overwriting o can unblock a client. o may be nil.
func (s *Space) canUnblock(t Type) bool { return s.signalMode(t) != NoSignals }

func (s *Space) signalMode(t Type) SignalMode {
	if row := &s.types.rows[t]; s.signalsVersion >= row.SignalsFrom {
		return row.Signals
	}
	return NoSignals
}

// SetSignalsVersion sets the cluster version that is compared with each type's Storage.SignalsFrom.
func (s *Space) SetSignalsVersion(version uint64) { s.signalsVersion = version }
