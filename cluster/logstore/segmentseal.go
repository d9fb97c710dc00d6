package logstore

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// In an encrypted segment, an entry's data and its extensions are sealed as separate messages. The
// data is sealed even if it is empty, so every entry is authenticated. The record's lengths and
// checksums refer to the ciphertext.

// Parts of an entry, as its binding names them.
const (
	partOnlyData = iota // the data of an entry without extensions
	partData
	partExtensions
)

// binding is the additional data that ties a sealed message to its entry: index, term, type and part.
type binding [18]byte

func (b *binding) of(r *record, part byte) []byte {
	binary.LittleEndian.PutUint64(b[:], r.index)
	binary.LittleEndian.PutUint64(b[8:], r.term)
	b[16], b[17] = r.logType, part
	return b[:]
}

// sealedSize is logSize for an encrypted segment.
func sealedSize(log *raft.Log) int64 {
	ext := int64(len(log.Extensions))
	if ext > 0 {
		ext += sealOverhead
	}
	return recordSize(int64(len(log.Data))+sealOverhead, ext)
}

// addSealed is like add, but encrypts straight into the buffer.
func (e *encoder) addSealed(head record, data, ext []byte) {
	body := e.startRecord(&head)
	head.dataLen = uint32(len(data) + sealOverhead)
	if len(ext) == 0 {
		e.buf = e.aead.Seal(e.buf, nil, data, e.binding.of(&head, partOnlyData))
	} else {
		head.extLen = uint32(len(ext) + sealOverhead)
		e.buf = e.aead.Seal(e.buf, nil, data, e.binding.of(&head, partData))
		e.buf = e.aead.Seal(e.buf, nil, ext, e.binding.of(&head, partExtensions))
	}
	e.pad()
	head.bodySum = crc32.Checksum(e.buf[body:], castagnoli)
	e.endRecord(head)
}

// unsealer decrypts entries.
type unsealer struct {
	buf     []byte // holds the plaintext of the last entry
	binding binding
}

// entry is record.entry for a segment with the given key. The result is valid until the next call.
func (u *unsealer) entry(key *dataKey, r *record, b []byte) (log raft.Log, err error) {
	if log = r.entry(b); key.aead == nil {
		return log, nil
	}
	part := byte(partOnlyData)
	if r.extLen > 0 {
		part = partData
	}
	u.buf, err = key.aead.Open(u.buf[:0], nil, log.Data, u.binding.of(r, part))
	n := len(u.buf)
	if err == nil && r.extLen > 0 {
		u.buf, err = key.aead.Open(u.buf, nil, log.Extensions, u.binding.of(r, partExtensions))
	}
	if err != nil {
		return raft.Log{}, errAuthentication
	}
	log.Data, log.Extensions = nil, nil
	if n > 0 {
		log.Data = u.buf[:n:n]
	}
	if len(u.buf) > n {
		log.Extensions = u.buf[n:]
	}
	return log, nil
}
