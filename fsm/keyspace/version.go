package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Versions tell WATCH whether a key changed between two log positions. Every write assigns its key
// the next even number.
//
// An absent key can only have changed if it was created in between. Its version is therefore that
// of the last creation in its bucket, plus 1. Removal (DEL, expiry, FLUSHDB) needs no new version,
// because the low bit distinguishes present from absent. An expired key is absent even while it is
// stored.
//
// A hash changes when a field expires, not when the field is removed, so its version is mixed with
// the latest field deadline that has passed.
//
// SWAPDB counts as creating the keys of both databases. From feature.PreciseSwap on, it does not
// affect a key that neither has.
//
// Two states of a key never share a version, except for changes that WATCH ignores, such as a
// consumer group's progress (Txn.ChangedSilently). An absent key does get a new version when
// another key in its bucket is created, which at worst aborts an EXEC needlessly.

// buckets is the number of creation buckets of a database. The bucket depends on the key's hash, not
// its slot, so keys that share a hash tag are spread out.
const buckets = 1 << 14

// absentBit marks the version of an absent key.
const absentBit = 1

func (s *Space) nextVersion() uint64 {
	s.counter += 2
	return s.counter
}

// Version returns the version of a present or absent key at the given log time.
func (s *Space) Version(db int, key []byte, logged int64) uint64 {
	d := s.db(db)
	pos := s.position(key)
	if r, ok := d.keys.Get(pos, key); ok {
		e := s.entryOf(r)
		if end := e.expiry(s.wallOffset); end == 0 || end > logged {
			version := max(e.meta().version, d.base, d.swapVersion)
			if e.obj != nil {
				if h := s.expiringBy(e.obj, logged); h != nil {
					version = expiredVersion(version, h.Expired(logged))
				} else if times := stubTimes(e.obj); times != nil {
					version = expiredVersion(version, times.Removed)
				}
			}
			return version
		}
	}
	return max(s.lastCreation(db, pos), d.base) | absentBit
}

// creations holds the version of the last key creation in each bucket. It is nil until the first creation.
// The databases beyond the base share one, because it takes 128 KiB.
type creations []uint64

func (s *Space) creationsOf(db int) *creations { return &s.created[min(db, BaseDatabases)] }

// bucketOf returns the bucket of a position. It differs between the databases that share their buckets.
func bucketOf(db int, pos uint64) uint64 { return (pos + uint64(max(db-BaseDatabases, 0))) % buckets }

// lastCreation returns the version of the last key created in pos's bucket.
func (s *Space) lastCreation(db int, pos uint64) uint64 {
	if c := *s.creationsOf(db); c != nil {
		return c[bucketOf(db, pos)]
	}
	return 0
}

// recordCreation records the creation of a key at pos. Versions must increase from call to call.
func (d *database) recordCreation(pos, version uint64) {
	d.space.recordInBucket(d.space.creationsOf(d.number), bucketOf(d.number, pos), version)
}

func (s *Space) recordInBucket(in *creations, bucket, version uint64) {
	allocated := int32(0)
	if *in == nil {
		*in, allocated = make(creations, buckets), 1
	}
	if s.log.Active() && (*in)[bucket] <= s.savepoint.counter { // only the first change needs an undo record
		c := s.log.Add(in)
		c.Pos, c.N, c.M = (*in)[bucket], int32(bucket), allocated
	}
	s.written += creationCost
	(*in)[bucket] = version
}

// Undo restores bucket N to Pos. M is 1 if there were no buckets.
func (in *creations) Undo(c *dict.Change) {
	if (*in)[c.N] = c.Pos; c.M == 1 {
		*in = nil
	}
}

// expiredVersion mixes a hash's version with at, its latest expired field deadline (0 for none).
// The result is even and differs for every at.
func expiredVersion(version uint64, at int64) uint64 {
	const odd = 0x9e3779b97f4a7c15 // multiplying by an odd number is a bijection modulo 2^63
	return version ^ uint64(at)*odd<<1
}
