package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
)

// A slot is a magic (8), a serial number (8), the content's length (4), a CRC32C (4) and the content.
const (
	slotSize       = 32 << 10
	slotMagicSize  = 8
	slotHeaderSize = slotMagicSize + 16
)

// slotFile is a small file that is preallocated and overwritten in place. It alternates between two slots, each with
// a complete copy, so a node can start on a full disk and a torn write leaves the other slot intact.
type slotFile struct {
	name, magic string
	f           *os.File

	mu          sync.Mutex // guards the fields below
	serial      uint64
	durableSlot int       // the slot known to be durable; writes go to the other slot
	synced      time.Time // time of the last sync
}

// openSlots opens or creates a slotFile and returns its content, which is nil if neither slot is valid.
func (d *Dir) openSlots(name, magic string) (*slotFile, []byte, error) {
	f, err := d.root.OpenFile(name, os.O_RDWR, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		if err = atomicfile.WriteIn(d.root, name, make([]byte, 2*slotSize)); err == nil {
			f, err = d.root.OpenFile(name, os.O_RDWR, 0o600)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	file := &slotFile{name: name, magic: magic, f: f}
	content, err := file.read()
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%s: %w", d.File(name), err), f.Close())
	}
	return file, content, nil
}

// read returns the content of the newer valid slot.
func (f *slotFile) read() (content []byte, err error) {
	if err := f.f.Sync(); err != nil { // the previous process may have been killed before syncing
		return nil, err
	}
	buf := make([]byte, slotSize)
	for slot := range 2 {
		if _, err := f.f.ReadAt(buf, int64(slot*slotSize)); err != nil {
			return nil, err
		}
		if serial, text := f.parse(buf); serial > f.serial {
			f.serial, f.durableSlot, content = serial, slot, text
		}
	}
	return content, nil
}

// parse decodes a slot. serial is 0 if the slot is invalid.
func (f *slotFile) parse(b []byte) (serial uint64, content []byte) {
	size := binary.LittleEndian.Uint32(b[slotMagicSize+8:])
	if string(b[:slotMagicSize]) != f.magic || int(size) > len(b)-slotHeaderSize {
		return 0, nil
	}
	content = b[slotHeaderSize : slotHeaderSize+int(size)]
	if binary.LittleEndian.Uint32(b[slotHeaderSize-4:]) != slotSum(b[:slotHeaderSize-4], content) {
		return 0, nil
	}
	return binary.LittleEndian.Uint64(b[slotMagicSize:]), slices.Clone(content)
}

func slotSum(head, content []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(head, table), table, content)
}

// write replaces the content. Without sync, the write survives a process crash but not power loss, and does not
// compete with the log for the disk.
func (f *slotFile) write(content []byte, sync bool) error {
	if len(content) > slotSize-slotHeaderSize {
		return fmt.Errorf("cannot write the %s file: record too large (%d bytes)", f.name, len(content))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.serial++
	b := append(make([]byte, 0, slotHeaderSize+len(content)), f.magic...)
	b = binary.LittleEndian.AppendUint64(b, f.serial)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(content)))
	b = binary.LittleEndian.AppendUint32(b, slotSum(b, content))
	slot := 1 - f.durableSlot
	if _, err := f.f.WriteAt(append(b, content...), int64(slot*slotSize)); err != nil || !sync {
		return err
	}
	if err := logstore.Datasync(f.f); err != nil {
		return err
	}
	f.durableSlot, f.synced = slot, time.Now()
	return nil
}

// syncOverdue reports whether the last sync is older than maxAge.
func (f *slotFile) syncOverdue(maxAge time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.synced) > maxAge
}

func (f *slotFile) close() { f.f.Close() }
