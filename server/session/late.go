package session

import (
	"io"
	"net"
	"os"
	"syscall"

	"github.com/raftkv/raftkv/resp/rawconn"
	"github.com/raftkv/raftkv/resp/request"
)

// rawReader reads from a connection as net.Conn does, but takes memory only once there is
// something to read.
type rawReader struct {
	raw    syscall.RawConn
	try    func(fd uintptr) bool // is attempt; a new one for each read would cost memory
	vetter vetter                // nil once it has seen the first bytes
	memory request.Memory
	got    []byte
	err    error
}

// vetter is a connection that may refuse its client because of the first bytes.
type vetter interface{ Vet(first []byte) error }

// openReader returns nil for a connection on whose socket the client's words are not as it
// said them: with TLS.
func openReader(conn net.Conn) *rawReader {
	plain, ok := conn.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := plain.SyscallConn()
	if err != nil {
		return nil
	}
	k := &rawReader{raw: raw}
	k.try = k.attempt
	k.vetter, _ = conn.(vetter)
	return k
}

func (k *rawReader) read(m request.Memory) (int, error) {
	k.memory, k.err = m, nil
	if err := k.raw.Read(k.try); err != nil {
		return 0, err
	}
	got := k.got
	k.got = nil
	if v := k.vetter; v != nil && k.err == nil {
		k.vetter = nil
		if err := v.Vet(got); err != nil {
			return 0, err
		}
	}
	return len(got), k.err
}

// attempt reads, and returns false if nothing has arrived.
func (k *rawReader) attempt(fd uintptr) bool {
	b := k.memory.Lend()
	switch n, err := rawconn.Read(fd, b); {
	case err == syscall.EAGAIN:
		k.memory.Return()
		return false
	case err != nil:
		k.err = os.NewSyscallError("read", err)
	case n == 0:
		k.err = io.EOF
	default:
		k.got = b[:n]
	}
	return true
}

// await waits until a read would not, or until the read deadline.
func (k *rawReader) await() { _ = k.raw.Read(readable) }

func readable(fd uintptr) bool {
	var one [1]byte
	_, err := rawconn.Peek(fd, one[:])
	return err != syscall.EAGAIN
}
