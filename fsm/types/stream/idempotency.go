package stream

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Retention limits how long and how many idempotent IDs (IIDs) a stream remembers.
type Retention struct {
	Seconds int // measured from the time in the entry's ID
	Size    int // IIDs per producer
}

// DefaultRetention applies to a stream without Idempotency. It is Redis's default.
var DefaultRetention = Retention{Seconds: 100, Size: 100}

// The limits of Retention, as in Redis. The minimum of both is 1.
const (
	MaxRetentionSeconds = 86400
	MaxRetentionSize    = 10000
)

// Valid reports whether r is within the limits.
func (r Retention) Valid() bool {
	return 1 <= r.Seconds && r.Seconds <= MaxRetentionSeconds && 1 <= r.Size && r.Size <= MaxRetentionSize
}

// horizon returns the lowest ID time that has not expired at now, in Unix milliseconds.
func (r Retention) horizon(now int64) uint64 { return uint64(max(0, now-int64(r.Seconds)*1000+1)) }

// Idempotency is the read-only state behind XADD IDMP: for each producer, the entry IDs of its
// recent IIDs. Expired IIDs are invisible, but stay stored until IdempotencyEditor.Sweep or
// eviction removes them.
type Idempotency struct {
	Retention
	// Added counts the IIDs ever recorded, and Duplicates the entries rejected.
	Added, Duplicates uint64

	epoch      uint64
	producers  *dict.Table // name -> producer
	byNewest   *dict.Table // position producer.newest, key name
	byIID      *dict.Table // position producer.number, key IID -> ID, ticket
	byAge      *dict.Table // position producer.number, key ticket -> ID, IID
	lastTicket uint64      // source of tickets and producer numbers, which are never visible
	bytes      int         // memory of the producers and IIDs
}

type producer struct {
	number uint64
	newest uint64 // highest time in any entry ID that it has recorded
}

// IdempotencySize is the memory of an Idempotency without producers.
const IdempotencySize = 600

// ProducerSize returns the memory of a producer with a name of n bytes, excluding its IIDs.
func ProducerSize(n int) int { return entryCost(n, 16) + entryCost(n, 0) }

// IIDSize returns the memory of an IID of n bytes.
func IIDSize(n int) int { return entryCost(n, rawIDSize+8) + entryCost(8, rawIDSize+n) }

// Idempotency returns the stream's idempotency state, or nil if it has never had any.
func (s *Stream) Idempotency() *Idempotency { return s.idempotency }

func (m *Idempotency) producer(name []byte) (p producer, ok bool) {
	r, ok := m.producers.Get(namePosition(name), name)
	if ok {
		p = readProducer(r.Data)
	}
	return p, ok
}

func readProducer(b []byte) producer {
	return producer{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
}

// Find returns the ID of the entry that a producer added with this IID, unless it has expired at
// now.
func (m *Idempotency) Find(name, iid []byte, now int64) (id ID, ok bool) {
	p, ok := m.producer(name)
	if !ok {
		return id, false
	}
	r, ok := m.byIID.Get(p.number, iid)
	if ok {
		id = readRawID(r.Data)
	}
	return id, ok && id.MS >= m.horizon(now)
}

// Stored returns the number of IIDs, including the expired ones.
func (m *Idempotency) Stored() int { return m.byIID.Len() }

// Producers returns the number of producers that have not expired at now.
func (m *Idempotency) Producers(now int64) int {
	return m.byNewest.Len() - m.byNewest.CountRange(0, m.horizon(now))
}

// Producer is a view of one producer's IIDs.
type Producer struct {
	Name []byte
	// Len is the number of IIDs, and Expired the number of older ones that are still stored.
	Len, Expired int

	m     *Idempotency
	first int // rank of the first IID in byAge
}

// EachProducer calls fn for every producer that has not expired at now, least recently used first.
func (m *Idempotency) EachProducer(now int64, fn func(Producer)) {
	horizon := m.horizon(now)
	m.byNewest.Ascend(horizon, func(_ uint64, r dict.Record) bool {
		p, _ := m.producer(r.Key)
		fn(m.view(r.Key, p, horizon))
		return true
	})
}

// view returns the IIDs of p from the first that is not below horizon.
func (m *Idempotency) view(name []byte, p producer, horizon uint64) Producer {
	all := Producer{Name: name, Len: m.count(p), m: m, first: m.byAge.CountRange(0, p.number)}
	expired := 0
	m.byAge.AscendAt(all.first, func(_ uint64, r dict.Record) bool {
		if expired == all.Len || readRawID(r.Data).MS >= horizon {
			return false
		}
		expired++
		return true
	})
	all.first, all.Len, all.Expired = all.first+expired, all.Len-expired, expired
	return all
}

func (m *Idempotency) count(p producer) int { return m.byAge.CountRange(p.number, p.number+1) }

// Each calls fn for every IID, oldest first.
func (p Producer) Each(fn func(iid []byte, id ID)) {
	p.m.byAge.AscendAt(p.first, func(_ uint64, r dict.Record) bool {
		if p.Len--; p.Len >= 0 {
			fn(r.Data[rawIDSize:], readRawID(r.Data))
		}
		return p.Len > 0
	})
}

// IdempotencyEditor modifies a stream's Idempotency.
type IdempotencyEditor struct {
	*Idempotency
	s *Stream
}

// EditIdempotency returns the stream's idempotency state for writing, creating it if necessary.
func (s *Stream) EditIdempotency() IdempotencyEditor {
	switch m := s.idempotency; {
	case m == nil:
		s.idempotency = &Idempotency{Retention: DefaultRetention, epoch: s.epoch}
		s.bytes += IdempotencySize
		IdempotencyEditor{s.idempotency, s}.clear()
	case m.epoch != s.epoch: // shared with a clone
		own := *m
		own.epoch = s.epoch
		own.producers, own.byNewest, own.byIID, own.byAge = m.producers.Fork(), m.byNewest.Fork(), m.byIID.Fork(), m.byAge.Fork()
		s.idempotency = &own
	}
	s.idempotency.track(s.log)
	return IdempotencyEditor{s.idempotency, s}
}

// SetRetention changes the retention, which must be valid. As in Redis, a change forgets all IIDs.
func (e IdempotencyEditor) SetRetention(r Retention) {
	if r != e.Retention {
		e.Retention = r
		e.clear()
	}
}

func (e IdempotencyEditor) clear() {
	e.s.log.Charge(e.bytes)
	e.grow(-e.bytes)
	e.producers, e.byNewest = dict.New(), dict.New()
	e.byIID, e.byAge = dict.New(), dict.New()
}

func (e IdempotencyEditor) grow(n int) {
	e.bytes += n
	e.s.bytes += n
}

// Record remembers that a producer added the entry id with this IID, replacing any earlier entry.
// It evicts the producer's oldest IID if there are too many. It does not change Added.
func (e IdempotencyEditor) Record(name, iid []byte, id ID) {
	p := e.touch(name, id.MS)
	e.forgetIID(p, iid)
	e.lastTicket++
	var buf [rawIDSize + 8]byte
	data := binary.BigEndian.AppendUint64(appendRawID(buf[:0], id), e.lastTicket)
	e.s.ws.PutAt(e.byIID, p.number, iid, data)
	c := &e.s.ws.Cursor
	c.Seek(e.byAge, p.number, data[rawIDSize:], nil)
	c.Put(data[rawIDSize:], data[:rawIDSize], iid, nil)
	e.grow(IIDSize(len(iid)))
	if e.count(p) > e.Size {
		e.forgetOldest(p)
	}
}

// touch returns the named producer, creating it if necessary, and raises its newest time to ms.
func (e IdempotencyEditor) touch(name []byte, ms uint64) producer {
	p, exists := e.producer(name)
	switch {
	case !exists:
		e.lastTicket++
		p.number = e.lastTicket
		e.grow(ProducerSize(len(name)))
	case p.newest >= ms:
		return p
	default:
		e.s.ws.DeleteAt(e.byNewest, p.newest, name)
	}
	p.newest = ms
	var buf [16]byte
	data := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(buf[:0], p.number), p.newest)
	e.s.ws.PutAt(e.producers, namePosition(name), name, data)
	e.s.ws.PutAt(e.byNewest, p.newest, name, nil)
	return p
}

func (e IdempotencyEditor) forget(p producer, iid []byte, ticket [8]byte) {
	e.s.ws.DeleteAt(e.byIID, p.number, iid)
	e.s.ws.DeleteAt(e.byAge, p.number, ticket[:])
	e.grow(-IIDSize(len(iid)))
}

// forgetIID removes an IID of p, if it is stored.
func (e IdempotencyEditor) forgetIID(p producer, iid []byte) {
	if r, ok := e.byIID.Get(p.number, iid); ok {
		e.forget(p, iid, [8]byte(r.Data[rawIDSize:]))
	}
}

// forgetOldest removes the oldest IID of p, which must have one.
func (e IdempotencyEditor) forgetOldest(p producer) {
	_, r, _ := e.byAge.At(e.byAge.CountRange(0, p.number))
	e.forget(p, bigcopy.Clone(r.Data[rawIDSize:]), [8]byte(r.Key))
}

// Sweepable reports whether some producer has expired at now.
func (m *Idempotency) Sweepable(now int64) bool {
	newest, _, ok := m.byNewest.Min()
	return ok && newest < m.horizon(now)
}

// Sweep removes one IID of the producer that expired first, or that producer itself if it has no
// IIDs left. Sweepable must be true. It returns the number of bytes processed.
func (e IdempotencyEditor) Sweep() (size int) {
	_, r, _ := e.byNewest.Min()
	before := e.bytes
	p, _ := e.producer(r.Key)
	if e.count(p) > 0 {
		e.forgetOldest(p)
		return len(r.Key) + before - e.bytes
	}
	e.dropProducer(bigcopy.Clone(r.Key), p)
	return before - e.bytes
}

// dropProducer removes a producer that has no IIDs.
func (e IdempotencyEditor) dropProducer(name []byte, p producer) {
	e.s.ws.DeleteAt(e.byNewest, p.newest, name)
	e.s.ws.DeleteAt(e.producers, namePosition(name), name)
	e.grow(-ProducerSize(len(name)))
}

func (m *Idempotency) headerPart(b []byte) []byte {
	b = append(b, partIdempotency)
	for _, n := range [...]uint64{uint64(m.Seconds), uint64(m.Size), m.Added, m.Duplicates} {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func (m *Idempotency) parts(fn func(part []byte) error) error {
	b := m.headerPart(nil)
	err := fn(b)
	m.producers.Ascend(0, func(_ uint64, r dict.Record) bool {
		p := readProducer(r.Data)
		if err == nil {
			err = fn(bigcopy.Append(binary.AppendUvarint(append(b[:0], partProducer), p.newest), r.Key))
		}
		m.view(r.Key, p, 0).Each(func(iid []byte, id ID) {
			if err == nil {
				b = bigcopy.Append(appendID(append(b[:0], partIID), id), iid)
				err = fn(b)
			}
		})
		return err == nil
	})
	return err
}

// readIdempotency decodes the fields of a partIdempotency.
func readIdempotency(r *reader) (m Idempotency) {
	m.Seconds, m.Size = r.atMost(math.MaxInt32), r.atMost(math.MaxInt32)
	m.Added, m.Duplicates = r.Uvarint(), r.Uvarint()
	r.Require(r.Len() == 0 && m.Valid())
	return m
}
