package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
)

// magic begins both directions of every connection. It ends with a line break, so that a
// Redis or HTTP server that was dialled by mistake answers at once.
const magic = "RAFTKV\r\n"

const (
	protocolVersion = 2    // in version 1, Raft's messages had another format
	raftGroup       = 0    // the only Raft group
	maxGreeting     = 2048 // largest body of a hello or an answer, in bytes
)

// stream is what a connection is for.
type stream uint8

const (
	streamRaft  stream = iota + 1 // hashicorp/raft's messages
	streamCall                    // calls between members
	streamIntro                   // calls between nodes that do not share a cluster yet
	streamFeed                    // messages between members, see Feed; older programs refuse it
	streamRelay                   // the same, for proposals
)

// hello is the dialling side's part of the handshake, which comes first.
type hello struct {
	version  uint8
	stream   stream
	group    uint64
	receiver string // the id of the node that should answer; "" for any
	instance uint64
	peer     Peer
	dir      string // the UUID of the sender's data directory
}

// checkID refuses a node id that the handshake cannot carry.
func checkID(id string) error {
	if id == "" || len(id) > 255 || strings.ContainsRune(id, 0) {
		return fmt.Errorf("bad node id %q", id)
	}
	return nil
}

func (h *hello) append(b []byte) ([]byte, error) {
	body := append(make([]byte, 0, 256), byte(h.stream))
	body = binary.AppendUvarint(body, h.group)
	body = append(binary.LittleEndian.AppendUint64(body, h.instance), byte(len(h.receiver)))
	body = append(body, h.receiver...)
	body, err := appendPeer(body, h.peer)
	body, err = appendDir(body, h.dir, err)
	if err != nil || len(h.receiver) > 255 {
		return nil, errTooLong
	}
	b = append(append(b, magic...), h.version)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(body)))
	return append(b, body...), nil
}

func readHello(r io.Reader) (h hello, err error) {
	var head [len(magic) + 3]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return h, err
	}
	if isTLS(head[:]) {
		return h, errTLS
	}
	if string(head[:len(magic)]) != magic {
		return h, errForeign
	}
	h.version = head[len(magic)]
	body, err := readGreeting(r, head[len(magic)+1:])
	if err != nil || h.version != protocolVersion {
		return h, err // only its own version can read a body
	}
	d := fields{b: body}
	h.stream = stream(d.byte())
	h.group = d.uvarint()
	h.instance = d.uint64()
	h.receiver = d.string()
	h.peer = d.peer()
	h.dir = d.last()
	if d.bad {
		return h, errForeign
	}
	return h, nil
}

// answer is the accepting side's part of the handshake.
type answer struct {
	version  uint8
	refusal  Refusal // 0 for accepted
	instance uint64
	peer     Peer
	dir      string // as in hello
}

func (a *answer) append(b []byte) ([]byte, error) {
	body := binary.LittleEndian.AppendUint64(make([]byte, 0, 256), a.instance)
	body, err := appendPeer(body, a.peer)
	body, err = appendDir(body, a.dir, err)
	if err != nil {
		return nil, err
	}
	b = append(append(b, magic...), a.version, byte(a.refusal))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(body)))
	return append(b, body...), nil
}

func readAnswer(r io.Reader) (a answer, err error) {
	var head [len(magic) + 4]byte
	n, err := io.ReadFull(r, head[:])
	if k := min(n, len(magic)); string(head[:k]) != magic[:k] {
		return a, errForeign
	}
	if err != nil {
		return a, err
	}
	a.version, a.refusal = head[len(magic)], Refusal(head[len(magic)+1])
	body, err := readGreeting(r, head[len(magic)+2:])
	if err != nil || a.version != protocolVersion {
		return a, err
	}
	d := fields{b: body}
	a.instance = d.uint64()
	a.peer = d.peer()
	a.dir = d.last()
	if d.bad {
		return a, errForeign
	}
	return a, nil
}

var (
	errForeign = errors.New("not the node-to-node protocol")
	errTLS     = errors.New("TLS, which this node does not use")
	errTooLong = errors.New("identity or address too long for a handshake")
)

// readGreeting reads a body of the length in size, which may be at most maxGreeting.
func readGreeting(r io.Reader, size []byte) ([]byte, error) {
	n := binary.LittleEndian.Uint16(size)
	if n > maxGreeting {
		return nil, errForeign
	}
	body := make([]byte, n)
	_, err := io.ReadFull(r, body)
	return body, err
}

func appendPeer(b []byte, p Peer) ([]byte, error) {
	for _, s := range []string{p.ID, p.Cluster, p.Addr} {
		if len(s) > 255 {
			return nil, errTooLong
		}
		b = append(append(b, byte(len(s))), s...)
	}
	return b, nil
}

// appendDir appends the last field of a body. Older programs stop reading before it.
func appendDir(b []byte, dir string, err error) ([]byte, error) {
	if err == nil && len(dir) > 255 {
		err = errTooLong
	}
	if err != nil {
		return b, err
	}
	return append(append(b, byte(len(dir))), dir...), nil
}

// fields reads a body field by field. bad is set once it was too short.
type fields struct {
	b   []byte
	bad bool
}

func (f *fields) take(n int) []byte {
	if n > len(f.b) {
		f.bad, f.b = true, nil
		return make([]byte, 8)[:min(n, 8)]
	}
	v := f.b[:n]
	f.b = f.b[n:]
	return v
}

func (f *fields) byte() byte     { return f.take(1)[0] }
func (f *fields) uint64() uint64 { return binary.LittleEndian.Uint64(f.take(8)) }
func (f *fields) string() string { return string(f.take(int(f.byte()))) }
func (f *fields) peer() Peer     { return Peer{ID: f.string(), Cluster: f.string(), Addr: f.string()} }

// last reads the last string, which is missing if the sender is an older program.
func (f *fields) last() string {
	if len(f.b) == 0 {
		return ""
	}
	return f.string()
}

func (f *fields) uvarint() uint64 {
	v, n := binary.Uvarint(f.b)
	if n <= 0 {
		f.bad, f.b = true, nil
		return 0
	}
	f.b = f.b[n:]
	return v
}
