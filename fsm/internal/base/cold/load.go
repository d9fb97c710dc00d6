package cold

import "hash/maphash"

// A Form names what the cache holds of some stored bytes: the bytes themselves, the value that commands use, or the
// answer to a question about them.
type Form [2]uint64

var stored, decoded = Form{0, 0}, Form{0, 1}

var questionSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

// Question returns the Form of the answers to a question. The hash has 128 bits and a secret key, so different questions
// do not collide.
func Question(text []byte) Form {
	return Form{maphash.Bytes(questionSeeds[0], text), maphash.Bytes(questionSeeds[1], text)}
}

// A Decoder derives an immutable result from stored bytes, which it may retain. size is all the memory that the result
// keeps alive. The Decoders of one Form must be equivalent.
type Decoder func(stored []byte) (result any, size int)

// A Request asks for a cold value.
type Request struct {
	Ref Ref
	// Decode is nil if commands use the stored bytes. Otherwise it allocates about Size bytes.
	Decode Decoder
	Size   int
}

func (q *Request) key() key {
	if q.Decode == nil {
		return key{q.Ref, stored}
	}
	return key{q.Ref, decoded}
}

// memory estimates what the cache needs for the result.
func (q *Request) memory() int64 { return int64(max(int(q.Ref.Len), q.Size)) + itemOverhead }

// Load returns the result of q.Decode, or the stored bytes, from the cache or the disk. It must not be modified.
func (s *Store) Load(q Request) any {
	it, err := s.load(q.key(), true, q.Size, q.Decode)
	if err != nil {
		s.fail(err)
	}
	return it.value
}

// Take is like Load for the writer, who brings the value back into memory. The cache no longer needs it.
func (s *Store) Take(q Request) any {
	defer s.cache.remove(q.key())
	return s.Load(q)
}

func (s *Store) fail(err error) {
	s.cfg.Fail(err)
	panic("cold: Config.Fail has returned")
}

// load returns an item from the cache or the disk. keep adds a new item to the cache. size and decode are as in a Request.
func (s *Store) load(k key, keep bool, size int, decode Decoder) (it *item, err error) {
	for it = s.cache.get(k); it == nil && keep && int(k.ref.Len)+size > smallRead; it = s.cache.get(k) {
		if end := s.cache.beginLoad(k); end != nil { // many clients may want the same large value at once
			defer end()
			it = s.cache.get(k)
			break
		}
	}
	if it != nil {
		return it, nil
	}
	s.Reserve(int(k.ref.Len)+size, func() { // the caller holds no value while it waits
		var bytes []byte
		if prefetched := s.cache.get(key{k.ref, stored}); prefetched != nil {
			bytes, keep = prefetched.value.([]byte), true
		} else if bytes, err = s.Read(k.ref); err != nil {
			return
		} else if keep {
			s.cfg.misses.Add(1)
		}
		if it = s.newItem(k, bytes, decode); keep {
			it = s.cache.put(it)
		}
	})
	return it, err
}

func (s *Store) newItem(k key, bytes []byte, decode Decoder) *item {
	if decode == nil {
		return &item{key: k, value: bytes, size: int64(cap(bytes)) + itemOverhead}
	}
	s.cfg.decodedBytes.Add(int64(len(bytes)))
	value, size := decode(bytes)
	return &item{key: k, value: value, size: int64(size) + itemOverhead}
}

// hit reports whether the cache has k, and if so counts a use of it.
func (s *Store) hit(k key) bool {
	it := s.cache.get(k)
	if it != nil {
		it.use()
		s.cfg.hits.Add(1)
	}
	return it != nil
}

// The cache and the hot data share four thirds of the budget. The cache always has one third. If reads push values out of
// it, it borrows up to half of the budget, and the oldest hot values go cold to pay for that. If writes have to bring
// values back into memory, the cache returns the loan.
const (
	maxLoanDivisor = 2
	// thawWeight is how much more it costs to change a cold value, and to spill it again, than to read it.
	thawWeight = 4
)

// Loan returns the bytes that the cache wants from the budget of the hot data. thawed is the total that writes have
// brought back into memory. Calls must not overlap.
func (s *Store) Loan(thawed int64) int64 {
	demand := s.cache.evicted.Load() - thawWeight*thawed
	s.loan, s.demand = min(max(s.loan+demand-s.demand, 0), s.cfg.Budget/maxLoanDivisor), demand
	return s.loan
}

// SetUnused adds to the cache's limit the bytes of the budget that the hot data does not use. A negative number counts
// as 0.
func (s *Store) SetUnused(bytes int64) {
	s.cache.setLimit(s.minCache + max(bytes, 0))
}
