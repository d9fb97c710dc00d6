package logstore

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
)

// The format of a snapshot file; numbers are little-endian:
//
//	magic (8), length of the head (4), CRC32C of the head (4), head (JSON)
//	blocks: length (4), CRC32C (4), content; all but the last have blockSize bytes of content
//	end: 0 (4), CRC32C (4), bytes of content in all blocks (8)
//
// The checksum of a block covers its number, and starts with the head's checksum. So a
// block from another place or another snapshot is not valid.
const (
	snapshotMagic = "RKVSNAP1"
	headPrefix    = len(snapshotMagic) + 8
	maxHead       = 16 << 20
	blockSize     = 1 << 20
	blockPrefix   = 8
	endSize       = 16
)

// snapshotHead is what the file says about its snapshot.
type snapshotHead struct {
	Version            raft.SnapshotVersion
	Index, Term        uint64
	Configuration      raft.Configuration
	ConfigurationIndex uint64
}

// sink writes one snapshot under a temporary name. It syncs every block, because many
// unwritten pages would make the log's fsyncs wait. Close gives the file its real name.
// Only one goroutine may use a sink.
type sink struct {
	store *Snapshots
	id    string
	file  *os.File
	tmp   string

	block  []byte // the block being filled, after blockPrefix bytes
	headCS uint32
	blocks uint64 // blocks written
	total  uint64 // bytes of content written
	err    error  // the first error; all later calls return it
	ended  bool   // closed or cancelled
}

func newSink(s *Snapshots, id string, head *snapshotHead) (*sink, error) {
	js, err := json.Marshal(head)
	if err != nil {
		return nil, err
	}
	tmp := s.path(id) + tmpSuffix
	file, err := s.disk.openFile(tmp, os.O_CREATE|os.O_EXCL|os.O_WRONLY)
	if err != nil {
		return nil, err
	}
	k := &sink{store: s, id: id, file: file, tmp: tmp, headCS: crc32.Checksum(js, castagnoli)}
	k.block = make([]byte, blockPrefix, blockPrefix+blockSize)
	out := []byte(snapshotMagic)
	out = binary.LittleEndian.AppendUint32(out, uint32(len(js)))
	out = binary.LittleEndian.AppendUint32(out, k.headCS)
	if _, err := file.Write(append(out, js...)); err != nil {
		k.err = err
		return nil, errors.Join(err, k.discard())
	}
	return k, nil
}

// ID returns the name under which Open finds the snapshot.
func (k *sink) ID() string { return k.id }

// Write adds content.
func (k *sink) Write(p []byte) (int, error) {
	if k.ended {
		return 0, os.ErrClosed
	}
	n := 0
	for n < len(p) && k.err == nil {
		room := min(cap(k.block)-len(k.block), len(p)-n)
		k.block = append(k.block, p[n:n+room]...)
		n += room
		if len(k.block) == cap(k.block) {
			k.err = k.flush()
		}
	}
	return n, k.err
}

// flush writes the current block and waits until it is on disk.
func (k *sink) flush() error {
	content := k.block[blockPrefix:]
	binary.LittleEndian.PutUint32(k.block, uint32(len(content)))
	binary.LittleEndian.PutUint32(k.block[4:], blockSum(k.headCS, k.blocks, content))
	if _, err := k.file.Write(k.block); err != nil {
		return err
	}
	k.blocks++
	k.total += uint64(len(content))
	k.block = k.block[:blockPrefix]
	maxprocs.Blocks()
	return k.file.Sync()
}

// Close completes the snapshot and makes it durable. It also removes old snapshots beyond
// the number to retain. If the snapshot cannot be completed, nothing is left of it.
func (k *sink) Close() error {
	if k.ended {
		return k.err
	}
	k.ended = true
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
		return errors.Join(err, k.store.disk.remove(k.tmp))
	}
	if k.err = k.store.disk.syncDir(k.store.dir); k.err != nil {
		return k.err // after a power loss the snapshot may exist or not; both are consistent
	}
	if k.err = k.store.note(parsed(k.id).index); k.err != nil {
		return k.err // the same here, because raft does not cut its log after an error
	}
	k.store.reap()
	return nil
}

// finish writes the last block and the end, and closes the file.
func (k *sink) finish() error {
	if len(k.block) > blockPrefix {
		if err := k.flush(); err != nil {
			return err
		}
	}
	end := make([]byte, 4, endSize)
	total := binary.LittleEndian.AppendUint64(nil, k.total)
	end = binary.LittleEndian.AppendUint32(end, blockSum(k.headCS, k.blocks, total))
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
	if k.ended {
		return nil
	}
	k.ended = true
	return k.discard()
}

func (k *sink) discard() error {
	k.file.Close() // an error does not matter: the file may be closed already, and is removed anyway
	return k.store.disk.remove(k.tmp)
}

func blockSum(seed uint32, number uint64, content []byte) uint32 {
	sum := crc32.Update(seed, castagnoli, binary.LittleEndian.AppendUint64(nil, number))
	return crc32.Update(sum, castagnoli, content)
}
