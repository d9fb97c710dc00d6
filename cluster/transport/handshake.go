package transport

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/raftkv/raftkv/fsm/wire"
)

// magic opens a connection in both directions. It ends in CRLF so that a Redis or HTTP server
// dialed by mistake replies immediately.
const magic = "RAFTKV\r\n"

const (
	protocolVersion = 2    // version 1 encoded Raft messages with msgpack
	raftGroup       = 0    // the only Raft group
	maxHelloBody    = 2048 // size limit of a hello or reply body
)

// stream is the type of traffic a connection carries.
type stream uint8

const (
	streamRaft      stream = iota + 1 // hashicorp/raft RPCs
	streamCall                        // calls between members
	streamIntro                       // calls between nodes that do not share a cluster yet
	streamFeed                        // pub/sub Feed; older versions refuse it
	streamForward                     // Feed of forwarded proposals
	streamGroup                       // calls between the groups of a sharded cluster
	streamGroupFeed                   // pub/sub Feed between groups
	streamTunnel                      // raw bytes between groups, for routed clients
)

// forMembers reports whether both ends of s must be in the same Raft cluster.
func (s stream) forMembers() bool { return s != streamIntro && !s.forGroups() }

// forGroups reports whether s connects the groups of a sharded cluster.
func (s stream) forGroups() bool {
	return s == streamGroup || s == streamGroupFeed || s == streamTunnel
}

// hello is the client's handshake message.
type hello struct {
	version  uint8
	stream   stream
	group    uint64
	receiver string // expected node ID; "" for any
	instance uint64
	peer     Peer
	dir      string // UUID of the sender's data directory
	nonce    string // "" from a binary that cannot answer a challenge
	wants    uint8  // see wantProof
}

func newNonce() string { return rand.Text() }

// checkID rejects a node ID that the handshake cannot encode.
func checkID(id string) error {
	if id == "" || len(id) > 255 || strings.ContainsRune(id, 0) {
		return fmt.Errorf("invalid node ID %q", id)
	}
	return nil
}

func (h *hello) append(b []byte) ([]byte, error) {
	body := append(make([]byte, 0, 256), byte(h.stream))
	body = binary.AppendUvarint(body, h.group)
	body = binary.LittleEndian.AppendUint64(body, h.instance)
	body, err := appendStrings(body, h.receiver, h.peer.ID, h.peer.Cluster, h.peer.Addr, h.dir)
	if err != nil {
		return nil, err
	}
	if h.nonce != "" {
		body = append(append(append(body, byte(len(h.nonce))), h.nonce...), h.wants)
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
		return h, errUnknownProtocol
	}
	h.version = head[len(magic)]
	body, err := readHelloBody(r, head[len(magic)+1:])
	if err != nil || h.version != protocolVersion {
		return h, err // the body format depends on the version
	}
	d := fields{wire.NewCursor(body)}
	h.stream = stream(d.Byte())
	h.group = d.Uvarint()
	h.instance = d.Uint64()
	h.receiver = d.string()
	h.peer = d.peer()
	h.dir = d.optionalString()
	if h.nonce = d.optionalString(); h.nonce != "" {
		h.wants = d.Byte()
	}
	if d.Err() != nil {
		return h, errUnknownProtocol
	}
	return h, nil
}

// helloReply is the server's handshake message.
type helloReply struct {
	version  uint8
	refusal  Refusal // 0 if accepted
	instance uint64
	peer     Peer
	dir      string // UUID of the sender's data directory
	features uint8  // 0 from older versions
	auth     string // the nonce of a challenge, or the confirmation of the client's proof
}

// featureSummaries indicates that the server accepts kindSummary on a Raft stream.
const featureSummaries = 1

func (a *helloReply) append(b []byte) ([]byte, error) {
	body := binary.LittleEndian.AppendUint64(make([]byte, 0, 256), a.instance)
	body, err := appendStrings(body, a.peer.ID, a.peer.Cluster, a.peer.Addr, a.dir)
	if err != nil {
		return nil, err
	}
	if a.features != 0 || a.auth != "" {
		body = append(body, a.features)
	}
	if a.auth != "" {
		body = append(append(body, byte(len(a.auth))), a.auth...)
	}
	b = append(append(b, magic...), a.version, byte(a.refusal))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(body)))
	return append(b, body...), nil
}

func readHelloReply(r io.Reader) (a helloReply, err error) {
	var head [len(magic) + 4]byte
	n, err := io.ReadFull(r, head[:])
	if k := min(n, len(magic)); string(head[:k]) != magic[:k] {
		return a, errUnknownProtocol
	}
	if err != nil {
		return a, err
	}
	a.version, a.refusal = head[len(magic)], Refusal(head[len(magic)+1])
	body, err := readHelloBody(r, head[len(magic)+2:])
	if err != nil || a.version != protocolVersion {
		return a, err
	}
	d := fields{wire.NewCursor(body)}
	a.instance = d.Uint64()
	a.peer = d.peer()
	if a.dir = d.optionalString(); d.Len() > 0 {
		a.features = d.Byte()
	}
	a.auth = d.optionalString()
	if d.Err() != nil {
		return a, errUnknownProtocol
	}
	return a, nil
}

var (
	errUnknownProtocol = errors.New("unrecognized handshake protocol")
	errTLS             = errors.New("unexpected TLS handshake")
	errTooLong         = errors.New("identity or address too long for a handshake")
)

// readHelloBody reads a handshake body whose length is encoded in size.
func readHelloBody(r io.Reader, size []byte) ([]byte, error) {
	n := binary.LittleEndian.Uint16(size)
	if n > maxHelloBody {
		return nil, errUnknownProtocol
	}
	body := make([]byte, n)
	_, err := io.ReadFull(r, body)
	return body, err
}

// appendStrings appends each string with a one-byte length prefix.
func appendStrings(b []byte, strs ...string) ([]byte, error) {
	for _, s := range strs {
		if len(s) > 255 {
			return nil, errTooLong
		}
		b = append(append(b, byte(len(s))), s...)
	}
	return b, nil
}

// fields decodes the body of a hello or its reply.
type fields struct{ wire.Cursor }

func (f *fields) string() string { return string(f.Take(uint64(f.Byte()))) }
func (f *fields) peer() Peer     { return Peer{ID: f.string(), Cluster: f.string(), Addr: f.string()} }

// optionalString reads a trailing string that older versions omit.
func (f *fields) optionalString() string {
	if f.Len() == 0 {
		return ""
	}
	return f.string()
}
