package keyspace

// Signals collects, in order, the keys that may unblock a client; see Storage.Signals and Txn.Signal. It may
// contain extra keys but never misses one.
type Signals struct {
	list []Signal
	keys []byte // backs the keys in list
}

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
	s.list, s.keys = s.list[:0], s.keys[:0]
}

func (s *Signals) add(db int, key []byte) {
	if s.keys == nil {
		s.keys = make([]byte, 0, 64) // an empty key must not be nil, which means all keys
	}
	start := len(s.keys)
	s.keys = append(s.keys, key...) // earlier signals stay valid if the buffer grows
	s.list = append(s.list, Signal{db, s.keys[start:len(s.keys):len(s.keys)]})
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

// SetSignalsVersion sets the cluster version for Storage.SignalsFrom.
func (s *Space) SetSignalsVersion(version uint64) { s.signalsVersion = version }
