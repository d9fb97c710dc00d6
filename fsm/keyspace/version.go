package keyspace

// Versions answer WATCH's question: has this key changed between two positions of the
// log? Every write gives its key the next even number as its version. If an absent key
// has changed and is absent again, it was created in between. So the version of an absent
// key is that of the last creation in its bucket, plus 1, which makes it odd. Removing a
// key (by DEL, expiry or FLUSHDB) needs no new version: the last bit distinguishes a key
// that existed from an absent one, and a key that was absent all the time has not
// changed. An expired key is absent, even if it is still stored.
//
// When a field of a hash expires, the hash changes at that time, not when the field is
// removed. So once a field has expired, the hash's version is mixed with the time at
// which the last field expired.
//
// SWAPDB creates the keys of both databases anew. From cluster version 5 on, a key that
// neither has does not change with that.
//
// Two different states of a key never have the same version, apart from what WATCH does not
// count as a change, such as what a stream's groups have read (Txn.Used). But an absent key can
// get a new version without a change, if another key of its bucket is created. This only makes
// an EXEC fail that could have succeeded.

// buckets is how many buckets a database has. A key's bucket follows from its hash, not
// from its slot, so keys with the same hash tag are in different buckets.
const buckets = 1 << 14

// absentBit marks the version of an absent key.
const absentBit = 1

// nextVersion returns a new version.
func (s *Space) nextVersion() uint64 {
	s.counter += 2
	return s.counter
}

// Version is the version of a key, present or absent, at the logged time.
func (s *Space) Version(db int, key []byte, logged int64) uint64 {
	d := s.dbs[db]
	pos := s.position(key)
	if r, ok := d.keys.Get(pos, key); ok {
		e := entryOf(r)
		if end := e.end(s.ahead); end == 0 || end > logged {
			version := max(e.head().version, d.base, d.arrived)
			if e.obj != nil {
				if h, is := e.obj.value.(HashValue); is {
					version = expiredVersion(version, h.Expired(logged))
				}
			}
			return version
		}
	}
	return max(d.lastCreation(pos), d.base) | absentBit
}

// lastCreation returns the version of the last key that was created in the position's
// bucket.
func (d *database) lastCreation(pos uint64) uint64 {
	if d.created == nil {
		return 0
	}
	return d.created[pos%buckets]
}

// noteCreation notes that a key was created. Versions rise from call to call.
func (d *database) noteCreation(bucket, version uint64) {
	if d.created == nil {
		d.space.noteDatabases()
		d.created = make([]uint64, buckets)
	}
	if log := &d.space.log; log.On() && d.created[bucket] <= d.space.before.counter { // once is enough
		at, old := &d.created[bucket], d.created[bucket]
		log.Note(func() { *at = old })
	}
	d.space.written += creationCost
	d.created[bucket] = version
}

// expiredVersion returns the version of a hash whose last expired field expired at this
// time, 0 for none. version is the hash's version without that. Two times never give the
// same result. It is even.
func expiredVersion(version uint64, at int64) uint64 {
	const odd = 0x9e3779b97f4a7c15 // odd, so that multiplying by it modulo 2^63 loses nothing
	return version ^ uint64(at)*odd<<1
}
