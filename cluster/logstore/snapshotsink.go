package logstore

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

// Snapshot file format, little-endian:
//
//	header:  magic (8), JSON length (4), CRC32C of the JSON (4), JSON
//	blocks:  length (4), CRC32C (4), content (blockSize bytes, except in the last block)
//	trailer: 0 (4), CRC32C (4), total content length (8)
//
// A block's checksum is seeded with the header's checksum and covers the block number, so a block
// from another position or snapshot is invalid.
//
// An encrypted snapshot has sealedMagic, and its data key in the JSON. Each block's content is sealed,
// and its length and checksum refer to the ciphertext. An empty sealed message precedes the trailer.
// See snapshotBinding for what is authenticated.
const (
	snapshotMagic = "RKVSNAP1"
	sealedMagic   = "RKVSNAP2"
	headerPrefix  = len(snapshotMagic) + 8
	maxHeaderSize = 16 << 20
	blockSize     = 1 << 20
	blockPrefix   = 8
	trailerSize   = 16
)

// snapshotHeader is the JSON header of a snapshot file.
type snapshotHeader struct {
	Version            raft.SnapshotVersion
	Index, Term        uint64
	Configuration      raft.Configuration
	ConfigurationIndex uint64
	Key                []byte `json:",omitempty"` // the wrapped data key
}

func (h *snapshotHeader) magic() string {
	if h.Key != nil {
		return sealedMagic
	}
	return snapshotMagic
}

// snapshotBinding is the SHA-256 of an encrypted snapshot's JSON header.
type snapshotBinding [sha256.Size]byte

// block returns the additional data of a block.
func (b snapshotBinding) block(number uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(b[:], 'b'), number)
}

// end returns the additional data of the message after the last block, which detects truncation.
func (b snapshotBinding) end(total uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(b[:], 'e'), total)
}

// sink writes a snapshot to a temporary file, which Close renames. It syncs every block, because a
// backlog of dirty pages would delay the log's fsyncs. It is not safe for concurrent use.
type sink struct {
	store *Snapshots
	id    string
	file  *os.File
	tmp   string

	key     dataKey
	binding snapshotBinding
	sealed  []byte // the last block as it was written; unused for plaintext

	block     []byte // the current block, including its prefix
	headerSum uint32
	blocks    uint64 // blocks written
	total     uint64 // content bytes written
	err       error  // first error; returned by all later writes
	closed    bool   // closed or canceled
}

func newSink(s *Snapshots, id string, head *snapshotHeader) (*sink, error) {
	key, err := newDataKey(s.keys)
	if err != nil {
		return nil, err
	}
	head.Key = key.wrapped
	js, err := json.Marshal(head)
	if err != nil {
		return nil, err
	}
	tmp := s.path(id) + tmpSuffix
	file, err := s.disk.openFile(tmp, os.O_CREATE|os.O_EXCL|os.O_WRONLY)
	if err != nil {
		return nil, err
	}
	k := &sink{store: s, id: id, file: file, tmp: tmp, key: key, binding: sha256.Sum256(js), headerSum: crc32.Checksum(js, castagnoli)}
	k.block = make([]byte, blockPrefix, blockPrefix+blockSize)
	out := []byte(head.magic())
	out = binary.LittleEndian.AppendUint32(out, uint32(len(js)))
	out = binary.LittleEndian.AppendUint32(out, k.headerSum)
	if _, err := file.Write(append(out, js...)); err != nil {
		k.err = err
		return nil, errors.Join(err, k.discard())
	}
	return k, nil
}

// ID implements raft.SnapshotSink.
func (k *sink) ID() string { return k.id }

// Write implements raft.SnapshotSink.
func (k *sink) Write(p []byte) (int, error) {
	if k.closed {
		return 0, os.ErrClosed
	}
	n := 0
	for n < len(p) && k.err == nil {
		chunk := min(cap(k.block)-len(k.block), len(p)-n)
		k.block = append(k.block, p[n:n+chunk]...)
		n += chunk
		if len(k.block) == cap(k.block) {
			k.err = k.flush()
		}
	}
	return n, k.err
}

// flush writes and syncs the current block.
func (k *sink) flush() error {
	content, out := k.block[blockPrefix:], k.block
	if k.key.aead != nil {
		k.sealed = k.key.aead.Seal(append(k.sealed[:0], k.block[:blockPrefix]...), nil, content, k.binding.block(k.blocks))
		out = k.sealed
	}
	binary.LittleEndian.PutUint32(out, uint32(len(out)-blockPrefix))
	binary.LittleEndian.PutUint32(out[4:], blockSum(k.headerSum, k.blocks, out[blockPrefix:]))
	if _, err := k.file.Write(out); err != nil {
		return err
	}
	k.blocks++
	k.total += uint64(len(content))
	k.block = k.block[:blockPrefix]
	maxprocs.WillBlock()
	return k.file.Sync()
}

// Close makes the snapshot durable and deletes snapshots beyond the retention count. If the file
// cannot be completed, it is removed.
func (k *sink) Close() error {
	if k.closed {
		return k.err
	}
	k.closed = true
	if k.err == nil {
		k.err = k.finish()
	}
	if k.err != nil {
		return fmt.Errorf("snapshot %s: %w", k.id, errors.Join(k.err, k.discard()))
	}
	k.store.mu.Lock()
	defer k.store.mu.Unlock()
	if err := k.store.disk.rename(k.tmp, k.store.path(k.id)); err != nil {
		k.err = err
		return errors.Join(err, k.discard())
	}
	if k.err = k.store.disk.syncDir(k.store.dir); k.err != nil {
		return k.err // the snapshot may or may not survive power loss; both outcomes are consistent
	}
	if k.err = k.store.recordNewest(parseValidID(k.id).index); k.err != nil {
		return k.err // safe, because hashicorp/raft does not compact the log after an error
	}
	k.store.reap(0)
	return nil
}

// finish writes the last block and the trailer, and closes the file.
func (k *sink) finish() error {
	if len(k.block) > blockPrefix {
		if err := k.flush(); err != nil {
			return err
		}
	}
	var end []byte
	if k.key.aead != nil {
		end = k.key.aead.Seal(nil, nil, nil, k.binding.end(k.total))
	}
	end = binary.LittleEndian.AppendUint32(end, 0)
	total := binary.LittleEndian.AppendUint64(nil, k.total)
	end = binary.LittleEndian.AppendUint32(end, blockSum(k.headerSum, k.blocks, total))
	if _, err := k.file.Write(append(end, total...)); err != nil {
		return err
	}
	if err := k.file.Sync(); err != nil {
		return err
	}
	return k.file.Close()
}

// Cancel removes the unfinished snapshot.
func (k *sink) Cancel() error {
	if k.closed {
		return nil
	}
	k.closed = true
	return k.discard()
}

func (k *sink) discard() error {
	k.store.removeLinks(k.id)
	k.file.Close()    // may already be closed
	if k.err != nil { // the disk may be full
		return k.store.disk.remove(k.tmp)
	}
	return k.store.removeTemporary(k.tmp)
}

func blockSum(seed uint32, number uint64, content []byte) uint32 {
	sum := crc32.Update(seed, castagnoli, binary.LittleEndian.AppendUint64(nil, number))
	return crc32.Update(sum, castagnoli, content)
}
