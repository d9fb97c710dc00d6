package transport

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/raftkv/raftkv/fsm/wire"
)

// Message kinds on a Raft stream. A response has the request's kind with kindResponse set, or
// kindResponse alone if it carries only an error.
const (
	kindAppend uint8 = iota + 1
	kindVote
	kindPreVote
	kindTimeoutNow
	kindSnapshot // followed by Size bytes of snapshot data
	kindSummary  // precedes a request, and has no response; see History

	kindResponse uint8 = 0x80
)

// minEntrySize is the encoded size of an empty entry: index, term, type, time and two lengths.
const minEntrySize = 8 + 8 + 1 + 8 + 4 + 4

// maxErrorText limits the error text in a response, in bytes.
const maxErrorText = 1024

// message encodes a Raft message. Integers are little-endian, and byte strings have a 4-byte length
// prefix. Large byte strings are not copied into buf; the large field references them instead.
type message struct {
	buf   []byte
	large []chunk
	copy  bool // copy large strings too, so that buf holds the whole message
}

// chunk is a byte string to be sent between buf[:at] and buf[at:].
type chunk struct {
	at int
	b  []byte
}

// minZeroCopy is the size at which a copy costs more than an extra iovec.
const minZeroCopy = 8 << 10

func (m *message) byte(v uint8)    { m.buf = append(m.buf, v) }
func (m *message) uint32(v uint32) { m.buf = binary.LittleEndian.AppendUint32(m.buf, v) }
func (m *message) uint64(v uint64) { m.buf = binary.LittleEndian.AppendUint64(m.buf, v) }

func (m *message) bool(v bool) {
	if v {
		m.byte(1)
	} else {
		m.byte(0)
	}
}

func (m *message) bytes(b []byte) {
	m.uint32(uint32(len(b)))
	if len(b) >= minZeroCopy && !m.copy {
		m.large = append(m.large, chunk{len(m.buf), b})
		return
	}
	m.buf = append(m.buf, b...)
}

func (m *message) header(h raft.RPCHeader) {
	m.uint32(uint32(h.ProtocolVersion))
	m.bytes(h.ID)
	m.bytes(h.Addr)
}

// entries encodes log entries. Raft uses AppendedAt only to report the age of the log.
func (m *message) entries(logs []*raft.Log) {
	m.uint32(uint32(len(logs)))
	for _, l := range logs {
		m.uint64(l.Index)
		m.uint64(l.Term)
		m.byte(uint8(l.Type))
		at := int64(0)
		if !l.AppendedAt.IsZero() {
			at = l.AppendedAt.UnixNano()
		}
		m.uint64(uint64(at))
		m.bytes(l.Data)
		m.bytes(l.Extensions)
	}
}

// request encodes req and returns its kind, or 0 for an unknown type. It omits the deprecated
// Leader and Candidate fields: Raft reads them only if the header's Addr is empty, and it always
// sets Addr.
func (m *message) request(req any) uint8 {
	switch r := req.(type) {
	case *raft.AppendEntriesRequest:
		m.header(r.RPCHeader)
		m.uint64(r.Term)
		m.uint64(r.PrevLogEntry)
		m.uint64(r.PrevLogTerm)
		m.uint64(r.LeaderCommitIndex)
		m.entries(r.Entries)
		return kindAppend
	case *raft.RequestVoteRequest:
		m.header(r.RPCHeader)
		m.uint64(r.Term)
		m.uint64(r.LastLogIndex)
		m.uint64(r.LastLogTerm)
		m.bool(r.LeadershipTransfer)
		return kindVote
	case *raft.RequestPreVoteRequest:
		m.header(r.RPCHeader)
		m.uint64(r.Term)
		m.uint64(r.LastLogIndex)
		m.uint64(r.LastLogTerm)
		return kindPreVote
	case *raft.TimeoutNowRequest:
		m.header(r.RPCHeader)
		return kindTimeoutNow
	case *raft.InstallSnapshotRequest:
		m.snapshot(r)
		return kindSnapshot
	}
	return 0
}

func (m *message) snapshot(r *raft.InstallSnapshotRequest) {
	m.header(r.RPCHeader)
	m.uint32(uint32(r.SnapshotVersion))
	m.uint64(r.Term)
	m.bytes(r.Leader)
	m.uint64(r.LastLogIndex)
	m.uint64(r.LastLogTerm)
	m.bytes(r.Peers)
	m.bytes(r.Configuration)
	m.uint64(r.ConfigurationIndex)
	m.uint64(uint64(r.Size))
}

// response encodes resp and err, either of which may be nil, and returns the kind.
func (m *message) response(resp any, err error) uint8 {
	text := ""
	if err != nil {
		text = err.Error()
		text = text[:min(len(text), maxErrorText)]
		if text == "" {
			text = "error"
		}
	}
	m.bytes([]byte(text))
	switch r := resp.(type) {
	case *raft.AppendEntriesResponse:
		m.header(r.RPCHeader)
		m.uint64(r.Term)
		m.uint64(r.LastLog)
		m.bool(r.Success)
		m.bool(r.NoRetryBackoff)
		return kindAppend | kindResponse
	case *raft.RequestVoteResponse:
		m.header(r.RPCHeader)
		m.uint64(r.Term)
		m.bytes(r.Peers)
		m.bool(r.Granted)
		return kindVote | kindResponse
	case *raft.RequestPreVoteResponse:
		m.header(r.RPCHeader)
		m.uint64(r.Term)
		m.bool(r.Granted)
		return kindPreVote | kindResponse
	case *raft.TimeoutNowResponse:
		m.header(r.RPCHeader)
		return kindTimeoutNow | kindResponse
	case *raft.InstallSnapshotResponse:
		m.header(r.RPCHeader)
		m.uint64(r.Term)
		m.bool(r.Success)
		return kindSnapshot | kindResponse
	}
	return kindResponse
}

// decoder decodes a Raft message. For any input it allocates at most a small multiple of the input
// size.
type decoder struct {
	wire.Cursor
	// own is set if the decoder owns the message's bytes, so that a single entry may alias them.
	// Multiple entries are always copied, so that a long-lived entry does not pin the whole
	// message.
	own bool
	// lastID caches the last node ID decoded, to avoid an allocation: the next ID is nearly always
	// the same, and IDs are never modified.
	lastID []byte
}

func (d *decoder) reset(body []byte, own bool) {
	d.Cursor, d.own = wire.NewCursor(body), own
}

// end returns an error unless the message was valid and fully consumed.
func (d *decoder) end() error {
	if d.End() != nil {
		return errMalformed
	}
	return nil
}

func (d *decoder) bool() bool {
	v := d.Byte()
	d.Require(v <= 1)
	return v == 1
}

// bytes returns the next byte string without copying it, or nil if it is empty.
func (d *decoder) bytes() []byte {
	n := d.Uint32()
	if n == 0 {
		return nil
	}
	return d.Take(uint64(n))
}

func (d *decoder) id() []byte {
	b := d.bytes()
	if len(b) == 0 {
		return nil
	}
	if string(b) != string(d.lastID) {
		d.lastID = slices.Clone(b)
	}
	return d.lastID
}

func (d *decoder) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(d.Uint32()), ID: d.id(), Addr: d.id()}
}

func (d *decoder) entries() []*raft.Log {
	n := int64(d.Uint32())
	if n == 0 || n > int64(d.Len()/minEntrySize) {
		d.Require(n == 0)
		return nil
	}
	logs, list := make([]raft.Log, n), make([]*raft.Log, n)
	share := d.own && n == 1
	for i := range logs {
		l := &logs[i]
		list[i] = l
		l.Index, l.Term, l.Type = d.Uint64(), d.Uint64(), raft.LogType(d.Byte())
		if at := d.Uint64(); at != 0 {
			l.AppendedAt = time.Unix(0, int64(at))
		}
		if l.Data, l.Extensions = d.bytes(), d.bytes(); !share {
			l.Data, l.Extensions = slices.Clone(l.Data), slices.Clone(l.Extensions)
		}
	}
	return list
}

func (d *decoder) request(kind uint8) (any, error) {
	switch kind {
	case kindAppend:
		r := &raft.AppendEntriesRequest{RPCHeader: d.header(), Term: d.Uint64(),
			PrevLogEntry: d.Uint64(), PrevLogTerm: d.Uint64(), LeaderCommitIndex: d.Uint64()}
		r.Entries = d.entries()
		return r, d.end()
	case kindVote:
		r := &raft.RequestVoteRequest{RPCHeader: d.header(), Term: d.Uint64(),
			LastLogIndex: d.Uint64(), LastLogTerm: d.Uint64(), LeadershipTransfer: d.bool()}
		return r, d.end()
	case kindPreVote:
		r := &raft.RequestPreVoteRequest{RPCHeader: d.header(), Term: d.Uint64(), LastLogIndex: d.Uint64(), LastLogTerm: d.Uint64()}
		return r, d.end()
	case kindTimeoutNow:
		r := &raft.TimeoutNowRequest{RPCHeader: d.header()}
		return r, d.end()
	case kindSnapshot:
		r := d.snapshot()
		return r, d.end()
	}
	return nil, errMalformed
}

func (d *decoder) snapshot() *raft.InstallSnapshotRequest {
	r := &raft.InstallSnapshotRequest{RPCHeader: d.header(), SnapshotVersion: raft.SnapshotVersion(d.Uint32()),
		Term: d.Uint64(), Leader: d.id(), LastLogIndex: d.Uint64(), LastLogTerm: d.Uint64(),
		Peers: slices.Clone(d.bytes()), Configuration: slices.Clone(d.bytes()), ConfigurationIndex: d.Uint64(),
		Size: int64(d.Uint64())}
	d.Require(r.Size >= 0)
	return r
}

// response decodes a response into resp, leaving resp unchanged if the message is malformed or
// carries only an error. remote is the error sent by the peer.
func (d *decoder) response(kind uint8, resp any) (remote, err error) {
	if text := d.bytes(); len(text) > 0 {
		remote = &RemoteError{Text: string(text)}
	}
	if kind == kindResponse && remote != nil {
		return remote, d.end()
	}
	switch r := resp.(type) {
	case *raft.AppendEntriesResponse:
		v := raft.AppendEntriesResponse{RPCHeader: d.header(), Term: d.Uint64(), LastLog: d.Uint64(), Success: d.bool(), NoRetryBackoff: d.bool()}
		err = assignIfValid(d, kind == kindAppend|kindResponse, r, v)
	case *raft.RequestVoteResponse:
		v := raft.RequestVoteResponse{RPCHeader: d.header(), Term: d.Uint64(), Peers: slices.Clone(d.bytes()), Granted: d.bool()}
		err = assignIfValid(d, kind == kindVote|kindResponse, r, v)
	case *raft.RequestPreVoteResponse:
		v := raft.RequestPreVoteResponse{RPCHeader: d.header(), Term: d.Uint64(), Granted: d.bool()}
		err = assignIfValid(d, kind == kindPreVote|kindResponse, r, v)
	case *raft.TimeoutNowResponse:
		err = assignIfValid(d, kind == kindTimeoutNow|kindResponse, r, raft.TimeoutNowResponse{RPCHeader: d.header()})
	case *raft.InstallSnapshotResponse:
		v := raft.InstallSnapshotResponse{RPCHeader: d.header(), Term: d.Uint64(), Success: d.bool()}
		err = assignIfValid(d, kind == kindSnapshot|kindResponse, r, v)
	default:
		err = errMalformed
	}
	return remote, err
}

// assignIfValid sets *to to v if the message was well formed and of the expected kind.
func assignIfValid[T any](d *decoder, kindOK bool, to *T, v T) error {
	if err := d.end(); err != nil || !kindOK {
		return errMalformed
	}
	*to = v
	return nil
}
