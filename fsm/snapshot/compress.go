package snapshot

import "github.com/klauspost/compress/s2"

const (
	// minCompressed is the size of the shortest payload worth compressing. The header is shorter, so
	// an older binary can read the cluster version and report it.
	minCompressed = 1 << 10
	// maxSkip limits the chunks that are stored without an attempt to compress them.
	maxSkip = 31
)

// compressor compresses the payloads that shrink by at least a quarter. After a payload that does
// not, it backs off exponentially, so incompressible data costs almost nothing.
type compressor struct {
	buf     []byte
	skip    int // payloads left to pass over
	backoff int // the value of skip after the next failure
}

// compress returns space for a chunk header followed by the compressed payload, or nil if the payload
// should be stored as it is. The result is valid until the next call. z may be nil.
func (z *compressor) compress(payload []byte) []byte {
	if z == nil || len(payload) < minCompressed {
		return nil
	}
	if z.skip > 0 {
		z.skip--
		return nil
	}
	if z.buf == nil {
		z.buf = make([]byte, chunkHeaderSize+s2.MaxEncodedLen(chunkPayload))
	}
	//lint:ignore SA1019 S2 is part of the stored format
	size := len(s2.Encode(z.buf[chunkHeaderSize:], payload)) // in place, because buf is large enough
	if size > len(payload)-len(payload)/4 {
		z.skip, z.backoff = z.backoff, min(2*z.backoff+1, maxSkip)
		return nil
	}
	z.backoff = 0
	return z.buf[:chunkHeaderSize+size]
}
