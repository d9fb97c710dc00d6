package transport

import (
	"bufio"
	"encoding/binary"
	"io"
	"sync"
	"time"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

// MaxMessage limits the size of a call's request or response, in bytes.
const MaxMessage = 32 << 20

const (
	maxIntroRequest  = 64 << 10 // request size limit on an introduction stream
	maxQueued        = 64 << 20 // bytes queued for writing per connection
	headerSize       = 20
	initialBodyAlloc = 64 << 10 // initial allocation for a frame body
)

// Frame types on call and introduction streams.
const (
	frameRequest  = iota + 1 // code is the Kind
	frameResponse            // code is a status
	frameCancel              // the caller has abandoned the call
	framePing
	framePong
)

// Response statuses.
const (
	statusOK          = iota
	statusError       // the body is the handler's error text
	statusUnknownKind // this status and the following ones mean that no handler ran
	statusMembersOnly
	statusBusy
)

// header precedes every frame:
//
//	size:4 type:1 code:1 zero:2 id:8 timeout:4
//
// size is the body length. timeout is the caller's remaining time in milliseconds, or 0 for none.
type header struct {
	size    uint32
	typ     uint8
	code    uint8
	id      uint64
	timeout uint32
}

func (h header) append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, h.size)
	b = append(b, h.typ, h.code, 0, 0)
	b = binary.LittleEndian.AppendUint64(b, h.id)
	return binary.LittleEndian.AppendUint32(b, h.timeout)
}

// readHeader reads a header using buf, which must be headerSize bytes long.
func readHeader(r io.Reader, buf []byte) (header, error) {
	if _, err := io.ReadFull(r, buf); err != nil {
		return header{}, err
	}
	return header{
		size: binary.LittleEndian.Uint32(buf), typ: buf[4], code: buf[5],
		id: binary.LittleEndian.Uint64(buf[8:]), timeout: binary.LittleEndian.Uint32(buf[16:]),
	}, nil
}

// readBody reads n bytes. It allocates at most first bytes up front and grows the buffer as data
// arrives, so a bogus length cannot exhaust memory.
func readBody(r io.Reader, n, first int) ([]byte, error) {
	buf := []byte{}
	for size := min(n, first); len(buf) < n; size = min(n, 2*size) {
		got := len(buf)
		buf = bigcopy.Append(bigcopy.Buffer(size), buf)[:size]
		if _, err := io.ReadFull(r, buf[got:]); err != nil {
			return nil, err
		}
	}
	return buf, nil
}

// millis converts d to a header timeout. The result is at least 1, because 0 means no timeout.
func millis(d time.Duration) uint32 {
	const maxMillis = 1<<32 - 1
	return uint32(min(max(d.Milliseconds(), 1), maxMillis))
}

// frameReaders holds unused read buffers, because each probe opens a connection for a single call.
var frameReaders = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 32<<10) }}

// newFrameReader returns a buffered reader of src, which the caller should pass to releaseFrameReader.
func newFrameReader(src io.Reader) *bufio.Reader {
	r := frameReaders.Get().(*bufio.Reader)
	r.Reset(src)
	return r
}

func releaseFrameReader(r *bufio.Reader) {
	r.Reset(nil)
	frameReaders.Put(r)
}
