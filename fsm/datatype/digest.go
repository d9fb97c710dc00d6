package datatype

import (
	"crypto/sha1"
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Digest is the dataset digest of Redis 7.0. Ordered parts are mixed in; unordered parts are
// combined with XOR. Source: redis/src/debug.c:computeDatasetDigest.
type Digest [sha1.Size]byte

// Xor adds b, in a way that does not depend on the order of calls.
func (d *Digest) Xor(b []byte) {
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

func (d *Digest) xorSum(sum [sha1.Size]byte) {
	for i := range d {
		d[i] ^= sum[i]
	}
}

// Mix adds b, in a way that depends on the order of calls.
func (d *Digest) Mix(b []byte) {
	d.Xor(b)
	*d = sha1.Sum(d[:])
}

// MixText is Mix for a chunked string.
func (d *Digest) MixText(t keyspace.Text) { d.MixChunks(t.Each) }

// MixChunks is Mix for the concatenation of the chunks that each yields.
func (d *Digest) MixChunks(each func(func(chunk []byte))) {
	h := sha1.New()
	each(func(chunk []byte) { h.Write(chunk) })
	d.xorSum([sha1.Size]byte(h.Sum(nil)))
	*d = sha1.Sum(d[:])
}

// MixNumber is Mix for a number.
func (d *Digest) MixNumber(n uint32) { d.Mix(binary.BigEndian.AppendUint32(nil, n)) }

func (d *Digest) String() string { return hex.EncodeToString(d[:]) }
