package rdb

import "bytes"

// Redis 8.6 and 8.8 added two kinds of state to streams, called refs here: the idempotent IDs
// (IIDs) of XADD IDMP, and the pending entries that XNACK has released. Only formStream5 holds
// both, so it is written only when a stream has either.

// StreamIdempotency is the state of XADD IDMP.
type StreamIdempotency struct {
	Seconds, Size     uint64 // IDMP-DURATION and IDMP-MAXSIZE
	Added, Duplicates uint64
	// IIDs is the number of IIDs. Bytes is their total length, including the producer's name for
	// each. Only the decoder sets them.
	IIDs, Bytes int64

	producers []byte // encoded, with their count
}

// DefaultIdempotency is the state of a stream that has never used XADD IDMP or XCFGSET.
func DefaultIdempotency() StreamIdempotency { return StreamIdempotency{Seconds: 100, Size: 100} }

// IsDefault reports whether m can be omitted.
func (m *StreamIdempotency) IsDefault() bool {
	d := DefaultIdempotency()
	return m == nil || m.Seconds == d.Seconds && m.Size == d.Size && m.Added == 0 && m.Duplicates == 0 && m.IIDs == 0
}

// Each calls fn for every decoded IID, oldest first for each producer.
func (m *StreamIdempotency) Each(fn func(producer, iid []byte, id ID)) {
	(&reader{rest: m.producers, budget: partBudget}).producers(fn)
}

// idempotency reads the state of XADD IDMP. The IIDs stay encoded.
func (r *reader) idempotency() *StreamIdempotency {
	m := &StreamIdempotency{Seconds: r.length(), Size: r.length()}
	from := r.rest
	r.producers(func(producer, iid []byte, _ ID) {
		m.IIDs++
		m.Bytes += int64(len(producer) + len(iid))
	})
	m.producers = from[:len(from)-len(r.rest)]
	m.Added, m.Duplicates = r.length(), r.length()
	return m
}

func (r *reader) producers(fn func(producer, iid []byte, id ID)) {
	for range r.count(2) {
		name := r.string()
		for range r.count(3) {
			if iid, id := r.string(), r.id(); !r.bad {
				fn(name, iid, id)
			}
		}
	}
}

// HoldsRefs reports whether the form has released entries and idempotency state. If so, each group
// must end with Released, and the stream with Idempotency.
func (s *StreamWriter) HoldsRefs() bool { return s.form == formStream5 }

// Released writes the number of the group's released entries, whose IDs must follow with Owned.
func (s *StreamWriter) Released(n int) { s.w.length(uint64(n)) }

// Idempotency writes the state of XADD IDMP. write must call Producer that number of times.
func (s *StreamWriter) Idempotency(m StreamIdempotency, producers int, write func()) {
	s.idempotency(m, func() {
		s.w.length(uint64(producers))
		write()
	})
}

func (s *StreamWriter) idempotency(m StreamIdempotency, producers func()) {
	s.w.length(m.Seconds)
	s.w.length(m.Size)
	producers()
	s.w.length(m.Added)
	s.w.length(m.Duplicates)
}

// Producer starts a producer with the given number of IIDs.
func (s *StreamWriter) Producer(name []byte, iids int) {
	s.w.more()
	s.w.string(name)
	s.w.length(uint64(iids))
}

// IID writes an IID of the producer and the ID of its entry.
func (s *StreamWriter) IID(iid []byte, id ID) {
	s.w.more()
	s.w.string(iid)
	s.w.length(id.MS)
	s.w.length(id.Seq)
}

// decodedIdempotency writes state that the decoder returned, or the default if m is nil.
func (s *StreamWriter) decodedIdempotency(m *StreamIdempotency) {
	if m == nil {
		s.Idempotency(DefaultIdempotency(), 0, func() {})
		return
	}
	s.idempotency(*m, func() { s.w.b = append(s.w.b, m.producers...) })
}

// HoldsStreamRefs reports whether t supports released entries and idempotency state. Other targets
// lose the IIDs, and get released entries as pending for the consumer with the empty name.
func (t Target) HoldsStreamRefs() bool { return t == Oldest || t == Redis8 || t == redis88 }

// WithStreamRefs returns the target to use in place of t for data in which a stream has refs.
func (t Target) WithStreamRefs() Target {
	if t.HoldsStreamRefs() {
		return redis88
	}
	return t
}

// forStream returns the target to use in place of t for a payload of o, which may be nil.
func (t Target) forStream(o *StreamObject) Target {
	if o == nil {
		return t
	}
	hasRefs := !o.Idempotency.IsDefault()
	for i := range o.Groups {
		hasRefs = hasRefs || len(o.Groups[i].Released) > 0
	}
	if hasRefs {
		return t.WithStreamRefs()
	}
	return t
}

// StreamEffect adapts an effect (see fsm/backlog) to a target without stream refs. It returns nil
// if the target needs no command, and args itself for an effect that is not about refs.
func StreamEffect(args [][]byte) [][]byte {
	switch string(args[0]) {
	case "XCFGSET", "XIDMPRECORD":
		return nil
	case "XNACK": // XNACK key group FAIL IDS 1 id RETRYCOUNT count FORCE
		claim := bytes.Fields([]byte("XCLAIM key group consumer 0 id TIME 0 RETRYCOUNT count FORCE JUSTID"))
		claim[1], claim[2], claim[3], claim[5], claim[9] = args[1], args[2], []byte{}, args[6], args[8]
		return claim
	}
	return args
}
