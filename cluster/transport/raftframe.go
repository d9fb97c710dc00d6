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
	// raftHead is the size of the head of every message on a Raft stream: four bytes for the
	// length of the body, and one for the kind.
	raftHead = 4 + 1
	// maxRaft is the largest message, in bytes. The library's are much smaller: they have at
	// most maxAppend bytes of entries, or a single entry.
	maxRaft = 1 << 30
	// keepBuffer is the largest buffer that is kept for the next message.
	keepBuffer = 1 << 20
	// firstBody is how much memory is allocated for a body before any of it has arrived. The
	// largest usual entry fits.
	firstBody = 1<<20 + 64<<10

	requestBuffer = 64 << 10 // buffer for reading requests; larger ones get their own
	answerBuffer  = 4 << 10  // buffer for reading answers; none is larger
)

var errMalformed = errors.New("malformed Raft message")

// raftWriter writes messages to a Raft stream, each with a single system call.
type raftWriter struct {
	msg  message
	vec  net.Buffers // the memory of out, to be used again
	out  net.Buffers
	conn net.Conn
}

// begin returns an empty message to write into.
func (w *raftWriter) begin() *message {
	w.msg.buf = append(w.msg.buf[:0], make([]byte, raftHead)...)
	w.msg.large = w.msg.large[:0]
	return &w.msg
}

// send sends what was written since begin.
func (w *raftWriter) send(kind uint8) error {
	m := &w.msg
	size := len(m.buf) - raftHead
	for _, p := range m.large {
		size += len(p.b)
	}
	if size > maxRaft {
		return fmt.Errorf("a Raft message of %d bytes: %w", size, ErrTooLarge)
	}
	binary.LittleEndian.PutUint32(m.buf, uint32(size))
	m.buf[raftHead-1] = kind
	var err error
	if len(m.large) == 0 {
		_, err = w.conn.Write(m.buf)
	} else {
		err = w.gather()
	}
	if cap(m.buf) > keepBuffer {
		m.buf = nil
	}
	return err
}

// gather sends the message and its large pieces without copying them.
func (w *raftWriter) gather() error {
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
	clear(w.vec) // so that the pieces can be freed
	clear(w.msg.large)
	return err
}

// raftReader reads messages from a Raft stream.
type raftReader struct {
	r       *bufio.Reader
	reading reading
	lent    int // bytes at the front of r that the last message still uses
}

// next reads the next message into reading and returns its kind. The message is valid
// until the next call. After a timeout next may be called again. Nothing is lost, unless
// the message is larger than r's buffer.
func (f *raftReader) next(most int) (kind uint8, err error) {
	f.release()
	head, err := f.r.Peek(raftHead)
	if err != nil {
		return 0, err
	}
	size, kind := binary.LittleEndian.Uint32(head), head[raftHead-1]
	if int64(size) > int64(most) {
		return 0, errMalformed
	}
	if whole := raftHead + int(size); whole <= f.r.Size() {
		b, err := f.r.Peek(whole)
		if err != nil {
			return 0, err
		}
		f.lent = whole
		f.reading.of(b[raftHead:], false)
		return kind, nil
	}
	f.lent = raftHead
	f.release()
	body, err := readBody(f.r, int(size), firstBody)
	f.reading.of(body, true)
	return kind, err
}

// release drops the last message, so that r continues after it.
func (f *raftReader) release() {
	f.r.Discard(f.lent) // it is in the buffer, so this cannot fail
	f.lent = 0
	f.reading.of(nil, false)
}
