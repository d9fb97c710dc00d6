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
	markerName       = "tail"
	markerMagic      = "raftkvLT"
	markerSize       = 512 // one sector, so writes are atomic
	markerFormat     = 1
	markerUUIDOffset = 88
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
// Recovery uses it to distinguish an acknowledged append that was later corrupted from a torn
// write, and to detect a missing segment.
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
func (m *tailMarker) set(at position) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.at = at
	return m.write()
}

// setNewest durably records the newest segment's ID.
func (m *tailMarker) setNewest(id uint64) error {
	m.mu.Lock()
	m.newest = id
	err := m.write()
	m.mu.Unlock()
	if err != nil {
		return err
	}
	return m.sync()
}

// sync makes the marker durable without holding mu.
func (m *tailMarker) sync() error {
	m.mu.Lock()
	at := m.at
	m.mu.Unlock()
	if err := m.file.Sync(); err != nil {
		return err
	}
	m.mu.Lock()
	m.synced = at
	m.mu.Unlock()
	return nil
}

// current returns the recorded position and whether it is durable.
func (m *tailMarker) current() (at position, durable bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.at, m.at == m.synced
}

// write encodes the marker and starts writing it. The caller holds m.mu.
func (m *tailMarker) write() error {
	b := m.buf[:]
	clear(b)
	copy(b, markerMagic)
	binary.LittleEndian.PutUint32(b[12:], markerFormat)
	binary.LittleEndian.PutUint64(b[16:], m.newest)
	binary.LittleEndian.PutUint64(b[24:], m.at.segment)
	binary.LittleEndian.PutUint64(b[32:], uint64(m.at.end))
	binary.LittleEndian.PutUint32(b[40:], m.at.sum)
	binary.LittleEndian.PutUint64(b[48:], m.at.index)
	copy(b[56:], m.owner.log[:])
	binary.LittleEndian.PutUint32(b[80:], uint32(len(m.owner.uuid)))
	copy(b[markerUUIDOffset:], m.owner.uuid)
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return m.file.writeAsync(b)
}

// openMarker opens and reads a log's tail marker, whose lock guards the whole log. An empty uuid
// matches any cluster.
func openMarker(disk fileSystem, path, uuid string, write bool) (_ *tailMarker, err error) {
	m := &tailMarker{path: path}
	if m.file, err = disk.open(path, write); err != nil {
		if errors.Is(err, os.ErrNotExist) {
			return nil, missing(path)
		}
		return nil, err
	}
	if err = disk.lock(m.file, path, !write); err == nil {
		err = m.read(uuid)
	}
	if err != nil {
		return nil, errors.Join(err, m.file.Close())
	}
	return m, nil
}

func (m *tailMarker) read(uuid string) error {
	b := m.buf[:]
	if size, err := m.file.Size(); err != nil {
		return err
	} else if size != markerSize {
		return damaged(m.path, fmt.Sprintf("file has %d bytes, expected %d", size, markerSize))
	}
	if _, err := m.file.ReadAt(b, 0); err != nil {
		return err
	}
	length := binary.LittleEndian.Uint32(b[80:])
	intact := binary.LittleEndian.Uint32(b[8:]) == crc32.Checksum(b[12:], castagnoli)
	switch format := binary.LittleEndian.Uint32(b[12:]); {
	case string(b[:8]) != markerMagic:
		return damaged(m.path, "invalid magic number in header")
	case !intact:
		return damaged(m.path, "checksum mismatch")
	case format != markerFormat:
		return unknownFormat(m.path, format, markerFormat)
	case length > maxUUIDLen:
		return damaged(m.path, "invalid cluster UUID length")
	}
	m.newest = binary.LittleEndian.Uint64(b[16:])
	m.at = position{
		segment: binary.LittleEndian.Uint64(b[24:]), end: int64(binary.LittleEndian.Uint64(b[32:])),
		sum: binary.LittleEndian.Uint32(b[40:]), index: binary.LittleEndian.Uint64(b[48:]),
	}
	copy(m.owner.log[:], b[56:])
	m.owner.uuid = string(b[markerUUIDOffset : markerUUIDOffset+length])
	if uuid != "" && m.owner.uuid != uuid {
		return wrongCluster(m.path, m.owner.uuid, uuid)
	}
	return nil
}
