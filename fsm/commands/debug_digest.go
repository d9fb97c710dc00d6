package commands

import (
	"crypto/sha1"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/internal/hash"
	"github.com/raftkv/raftkv/fsm/internal/stream"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/decimal"
)

// digest is the dataset digest of Redis 7.0. Ordered parts are mixed in; unordered parts are
// combined with XOR. Source: redis/src/debug.c:computeDatasetDigest.
type digest [sha1.Size]byte

func (d *digest) xor(b []byte) {
	if len(b) <= bigcopy.Chunk {
		d.xorSum(sha1.Sum(b))
		return
	}
	h := sha1.New()
	for chunk := range slices.Chunk(b, bigcopy.Chunk) { // hash in chunks, because hashing one large slice cannot be preempted
		h.Write(chunk)
	}
	d.xorSum([sha1.Size]byte(h.Sum(nil)))
}

func (d *digest) xorSum(sum [sha1.Size]byte) {
	for i := range d {
		d[i] ^= sum[i]
	}
}

func (d *digest) mix(b []byte) {
	d.xor(b)
	*d = sha1.Sum(d[:])
}

// mixText is like mix for a chunked string.
func (d *digest) mixText(t keyspace.Text) {
	h := sha1.New()
	t.Each(func(chunk []byte) { h.Write(chunk) })
	d.xorSum([sha1.Size]byte(h.Sum(nil)))
	*d = sha1.Sum(d[:])
}

func (d *digest) mixNumber(n uint32) { d.mix(binary.BigEndian.AppendUint32(nil, n)) }

func (d *digest) String() string { return hex.EncodeToString(d[:]) }

// typeNumbers maps types to Redis's object types. 5 is reserved for modules.
var typeNumbers = [...]uint32{
	keyspace.String: 0, keyspace.List: 1, keyspace.Set: 2, keyspace.ZSet: 3, keyspace.Hash: 4, keyspace.Stream: 6,
}

// debugDigest implements DEBUG DIGEST, which covers all databases.
func debugDigest(v *keyspace.View, _ Args, w *resp.Writer) error {
	var all digest
	for db := range keyspace.Databases {
		v.Within(db, func(v *keyspace.View) {
			if v.Len() == 0 {
				return
			}
			all.mixNumber(uint32(db))
			v.Each(func(e keyspace.Entry) bool {
				var part digest
				part.mix(e.Key())
				part.value(v, e)
				all.xor(part[:])
				return true
			})
		})
	}
	w.Simple(all.String())
	return nil
}

// debugDigestValue implements DEBUG DIGEST-VALUE, which excludes key names.
func debugDigestValue(v *keyspace.View, args Args, w *resp.Writer) error {
	w.Array(len(args) - 2)
	for _, key := range args[2:] {
		var part digest
		if e, ok := v.PeekUndeclared(key); ok {
			part.value(v, e)
		}
		w.Simple(part.String())
	}
	return nil
}

// value adds a key's value to the digest.
func (d *digest) value(v *keyspace.View, e keyspace.Entry) {
	d.mixNumber(typeNumbers[e.Type()])
	switch value := e.Value().(type) {
	case keyspace.HashValue:
		d.hash(v, e.Key())
	case keyspace.ListValue:
		value.Ascend(0, func(element []byte) bool {
			d.mix(element)
			return true
		})
	case keyspace.SetValue:
		value.Each(func(member []byte) bool {
			d.xor(member)
			return true
		})
	case keyspace.ZSetValue:
		value.Each(func(member []byte, score float64) bool {
			var part digest
			part.mix(member)
			part.mix(decimal.AppendShortest(nil, score))
			d.xor(part[:])
			return true
		})
	case keyspace.StreamValue:
		d.stream(value)
	default:
		text, _ := e.Text()
		d.mixText(text)
	}
	if e.ExpireAt() != 0 {
		d.xor([]byte("!!expire!!"))
	}
}

func (d *digest) hash(v *keyspace.View, key []byte) {
	h, _ := keyspace.FindHash(v, key)
	h.Each(func(f hash.Field) {
		var part digest
		part.mix(f.Name)
		part.mix(f.Value)
		if f.Expires != 0 { // as in Redis 7.4
			part.xor([]byte("!!hexpire!!"))
		}
		d.xor(part[:])
	})
}

// stream adds a stream's entries. Like Redis, it omits consumer groups.
func (d *digest) stream(s keyspace.StreamValue) {
	s.Ascend(stream.ID{}, func(e stream.Entry) bool {
		id := strconv.AppendUint(nil, e.ID.MS, 10)
		d.mix(strconv.AppendUint(append(id, '.'), e.ID.Seq, 10))
		e.Each(func(field, value []byte) {
			d.mix(field)
			d.mix(value)
		})
		return true
	})
}
