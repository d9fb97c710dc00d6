package transport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"net"

	"github.com/raftkv/raftkv/resp/rawconn"
)

const (
	// raftHeaderSize is the size of a Raft message header: a 4-byte body length and a 1-byte kind.
	raftHeaderSize = 4 + 1
	// maxRaftMessage limits the size of a message. Real messages are much smaller: they hold at
	// most maxAppend bytes of entries, or a single entry.
	maxRaftMessage = 1 << 30
	// maxReusedBuffer is the largest write buffer kept for reuse.
	maxReusedBuffer = 1 << 20
	// initialBodySize is the initial allocation for a body. It fits the largest typical entry.
	initialBodySize = 1<<20 + 64<<10

	requestBufferSize  = 64 << 10 // read buffer size for requests; a larger request gets its own allocation
	responseBufferSize = 4 << 10  // read buffer size for responses, which always fit
)

var errMalformed = errors.New("malformed Raft message")

// raftWriter writes each message to a Raft stream with a single system call.
type raftWriter struct {
	msg  message
	vec  net.Buffers // backing array of out, kept for reuse
	out  net.Buffers
	conn net.Conn
}

// begin resets and returns the message to encode into.
func (w *raftWriter) begin() *message {
	w.msg.buf = append(w.msg.buf[:0], make([]byte, raftHeaderSize)...)
	w.msg.large = w.msg.large[:0]
	return &w.msg
}

// send writes the message encoded since begin.
func (w *raftWriter) send(kind uint8) error {
	m := &w.msg
	size := len(m.buf) - raftHeaderSize
	for _, p := range m.large {
		size += len(p.b)
	}
	if size > maxRaftMessage {
		return fmt.Errorf("cannot send %d-byte Raft message: %w", size, ErrTooLarge)
	}
	binary.LittleEndian.PutUint32(m.buf, uint32(size))
	m.buf[raftHeaderSize-1] = kind
	var err error
	if len(m.large) == 0 {
		_, err = w.conn.Write(m.buf)
	} else {
		err = w.writev()
	}
	if cap(m.buf) > maxReusedBuffer {
		m.buf = nil
	}
	return err
}

// writev sends the message without copying its large chunks.
func (w *raftWriter) writev() error {
	w.out = w.vec[:0]
	from := 0
	for _, p := range w.msg.large {
		w.out = append(w.out, w.msg.buf[from:p.at], p.b)
		from = p.at
	}
	if from < len(w.msg.buf) {
		w.out = append(w.out, w.msg.buf[from:])
	}
	w.vec = w.out // WriteAll advances w.out
	err := rawconn.WriteAll(w.conn, &w.out)
	clear(w.vec) // let the chunks be garbage collected
	clear(w.msg.large)
	return err
}

// raftReader reads messages from a Raft stream.
type raftReader struct {
	r     *bufio.Reader
	dec   decoder
	inUse int // bytes at the front of r still used by the last message
}

// next loads the next message into dec and returns its kind. The message is valid until the next
// call. next can be retried after a timeout without losing data, provided the message fits in r's
// buffer.
func (f *raftReader) next(maxSize int) (kind uint8, err error) {
	f.release()
	head, err := f.r.Peek(raftHeaderSize)
	if err != nil {
		return 0, err
	}
	size, kind := binary.LittleEndian.Uint32(head), head[raftHeaderSize-1]
	if int64(size) > int64(maxSize) {
		return 0, errMalformed
	}
	if whole := raftHeaderSize + int(size); whole <= f.r.Size() {
		b, err := f.r.Peek(whole)
		if err != nil {
			return 0, err
		}
		f.inUse = whole
		f.dec.reset(b[raftHeaderSize:], false)
		return kind, nil
	}
	f.inUse = raftHeaderSize
	f.release()
	body, err := readBody(f.r, int(size), initialBodySize)
	f.dec.reset(body, true)
	return kind, err
}

// release advances r past the last message.
func (f *raftReader) release() {
	f.r.Discard(f.inUse) // buffered, so it cannot fail
	f.inUse = 0
	f.dec.reset(nil, false)
}
