package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"sync"
)

const (
	markerName   = "tail"
	markerMagic  = "raftkvLT"
	markerSize   = 512 // one sector, so writes are atomic
	markerFormat = 1
	markerUUID   = 88
)

// position is a boundary between appends: an offset in a segment, plus the checksum of the
// preceding record. Segment 0 precedes the first append.
type position struct {
	segment uint64
	end     int64
	sum     uint32
	index   uint64 // last log index at this point; for error messages
}

func (p position) after(other position) bool {
	return p.segment > other.segment || p.segment == other.segment && p.end > other.end
}

// tailMarker is the file that records how far the log extends and which segment is the newest.
// Recovery uses it to tell a corrupt acknowledged append from a torn one, and to detect a missing
// segment.
//
// The marker is written after each append without a sync, so it survives a process crash. After
// power loss it may lag the log but is never ahead of it. It is synced before a new segment is
// used, when the log goes idle, and on Close.
type tailMarker struct {
	path  string
	file  file
	owner identity

	mu     sync.Mutex
	newest uint64   // ID of the newest segment; guarded by mu
	at     position // guarded by mu
	synced position // last position known to be durable; guarded by mu
	buf    [markerSize]byte
}

// set records the position without syncing.
func (n *tailMarker) set(at position) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.at = at
	return n.write()
}

// setNewest durably records the newest segment's ID.
func (n *tailMarker) setNewest(id uint64) error {
	n.mu.Lock()
	n.newest = id
	err := n.write()
	n.mu.Unlock()
	if err != nil {
		return err
	}
	return n.sync()
}

// sync makes the marker durable without holding mu.
func (n *tailMarker) sync() error {
	n.mu.Lock()
	at := n.at
	n.mu.Unlock()
	if err := n.file.Sync(); err != nil {
		return err
	}
	n.mu.Lock()
	n.synced = at
	n.mu.Unlock()
	return nil
}

// current returns the recorded position and whether it is durable.
func (n *tailMarker) current() (at position, durable bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.at, n.at == n.synced
}

// write encodes the marker and starts writing it. The caller holds n.mu.
func (n *tailMarker) write() error {
	b := n.buf[:]
	clear(b)
	copy(b, markerMagic)
	binary.LittleEndian.PutUint32(b[12:], markerFormat)
	binary.LittleEndian.PutUint64(b[16:], n.newest)
	binary.LittleEndian.PutUint64(b[24:], n.at.segment)
	binary.LittleEndian.PutUint64(b[32:], uint64(n.at.end))
	binary.LittleEndian.PutUint32(b[40:], n.at.sum)
	binary.LittleEndian.PutUint64(b[48:], n.at.index)
	copy(b[56:], n.owner.log[:])
	binary.LittleEndian.PutUint32(b[80:], uint32(len(n.owner.uuid)))
	copy(b[markerUUID:], n.owner.uuid)
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return n.file.writeAsync(b)
}

// openMarker opens and reads a log's tail marker, whose lock guards the whole log. An empty uuid
// matches any cluster.
func openMarker(disk fileSystem, path, uuid string, write bool) (_ *tailMarker, err error) {
	n := &tailMarker{path: path}
	if n.file, err = disk.open(path, write); err != nil {
		if errors.Is(err, os.ErrNotExist) {
			return nil, missing(path)
		}
		return nil, err
	}
	if err = disk.lock(n.file, path, !write); err == nil {
		err = n.read(uuid)
	}
	if err != nil {
		return nil, errors.Join(err, n.file.Close())
	}
	return n, nil
}

func (n *tailMarker) read(uuid string) error {
	b := n.buf[:]
	if size, err := n.file.Size(); err != nil {
		return err
	} else if size != markerSize {
		return damaged(n.path, fmt.Sprintf("it has %d bytes instead of %d", size, markerSize))
	}
	if _, err := n.file.ReadAt(b, 0); err != nil {
		return err
	}
	length := binary.LittleEndian.Uint32(b[80:])
	intact := binary.LittleEndian.Uint32(b[8:]) == crc32.Checksum(b[12:], castagnoli)
	switch format := binary.LittleEndian.Uint32(b[12:]); {
	case string(b[:8]) != markerMagic:
		return damaged(n.path, "its header was overwritten")
	case !intact:
		return damaged(n.path, "wrong checksum")
	case format != markerFormat:
		return unknownFormat(n.path, format, markerFormat)
	case length > maxUUID:
		return damaged(n.path, "invalid length")
	}
	n.newest = binary.LittleEndian.Uint64(b[16:])
	n.at = position{
		segment: binary.LittleEndian.Uint64(b[24:]), end: int64(binary.LittleEndian.Uint64(b[32:])),
		sum: binary.LittleEndian.Uint32(b[40:]), index: binary.LittleEndian.Uint64(b[48:]),
	}
	copy(n.owner.log[:], b[56:])
	n.owner.uuid = string(b[markerUUID : markerUUID+length])
	if uuid != "" && n.owner.uuid != uuid {
		return wrongCluster(n.path, n.owner.uuid, uuid)
	}
	return nil
}
