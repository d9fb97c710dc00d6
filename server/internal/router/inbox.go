package router

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strconv"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

const (
	// maxBulk exceeds the length of any string in a valid reply.
	maxBulk = 4 << 30
	// Short replies share buffers, which double up to maxSharedBuffer.
	maxSharedBuffer = 32 << 10
	// maxShortReply is the size up to which a reply is never dropped. Such a reply takes less memory than its request.
	maxShortReply = 256
)

// errDropped means that a reply was skipped for lack of memory. The stream is intact.
var errDropped = errors.New("no memory for the reply")

// An inbox holds what routed sessions have sent. Replies and events enter the heap only here.
type inbox struct {
	// reserve waits for the memory of a new buffer, and reports whether there is enough.
	reserve func(bytes int) bool

	buf      []byte // the newest buffer
	retired  int    // the capacity of the earlier buffers that hold replies
	start    int    // where the reply in progress begins in buf
	dropping bool   // the reply in progress does not fit
}

// size returns the memory of the replies since the last reset.
func (in *inbox) size() int { return in.retired + cap(in.buf) }

// reset frees the replies, and keeps a buffer of at most the given size.
func (in *inbox) reset(keep int) {
	if in.buf, in.retired = in.buf[:0], 0; cap(in.buf) > keep {
		in.buf = nil
	}
}

// read returns the next complete reply of r, which is valid until reset.
func (in *inbox) read(r *bufio.Reader) ([]byte, error) {
	in.start, in.dropping = len(in.buf), false
	for left := 1; left > 0; left-- {
		kind, n, err := in.readLine(r)
		switch {
		case err != nil, n < 0:
		case kind == '$' || kind == '=':
			err = in.readBulk(r, n+2)
		case kind == '%':
			left += 2 * n
		case kind == '|': // the value follows its attributes
			left += 2*n + 1
		default:
			left += n
		}
		if err != nil {
			in.drop()
			return nil, err
		}
	}
	if in.dropping {
		return nil, errDropped
	}
	return in.buf[in.start:], nil
}

// readLine reads the first line of a value. n is the length that it declares, or negative if nothing follows it.
func (in *inbox) readLine(r *bufio.Reader) (kind byte, n int, err error) {
	line, err := r.ReadSlice('\n')
	if n = -1; err == nil {
		switch kind = line[0]; kind {
		case '$', '=', '*', '~', '>', '%', '|':
			if n, err = strconv.Atoi(string(bytes.TrimRight(line[1:], "\r\n"))); err != nil || n > maxBulk {
				return 0, 0, errMalformed
			}
		}
	}
	for copy(in.extend(len(line)), line); err == bufio.ErrBufferFull; copy(in.extend(len(line)), line) {
		line, err = r.ReadSlice('\n')
	}
	return kind, n, err
}

func (in *inbox) readBulk(r *bufio.Reader, n int) (err error) {
	if b := in.extend(n); b != nil {
		_, err = io.ReadFull(r, b)
	} else {
		_, err = r.Discard(n)
	}
	return err
}

// extend adds n bytes to the reply in progress and returns them, or nil if the reply is dropped.
func (in *inbox) extend(n int) []byte {
	if in.dropping || cap(in.buf)-len(in.buf) < n && !in.grow(n) {
		in.drop()
		return nil
	}
	in.buf = in.buf[:len(in.buf)+n]
	return in.buf[len(in.buf)-n:]
}

// drop frees the reply in progress.
func (in *inbox) drop() {
	if in.dropping, in.buf = true, in.buf[:in.start]; in.start == 0 {
		in.buf = nil
	}
}

// grow moves the reply in progress to a buffer with space for n more bytes, and reports whether there was memory for it.
func (in *inbox) grow(n int) bool {
	const nextHeader = 32
	part := in.buf[in.start:]
	size := max(len(part)+max(n, len(part)/4)+nextHeader, min(2*cap(in.buf), maxSharedBuffer))
	if !in.reserve(size) {
		if size = maxShortReply; len(part)+n > size {
			return false
		}
	}
	if in.start > 0 {
		in.retired += cap(in.buf)
	}
	in.buf, in.start = bigcopy.Append(bigcopy.Buffer(size), part), 0
	return true
}
