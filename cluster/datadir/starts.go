package datadir

import (
	"encoding/binary"
	"encoding/json"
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

const (
	startsMagic      = "RKVstart"
	startsSlotSize   = 32 << 10 // the file has two slots, each holding a complete copy
	startsHeaderSize = len(startsMagic) + 16
)

// Starts is the persistent state for detecting cloned and rolled-back data directories. Its maps
// and slices are immutable.
type Starts struct {
	Cluster string // UUID of the cluster that the state applies to
	// Starts counts how many times a process has started on this data directory.
	Starts uint64
	// Words holds a random nonce for each of the most recent starts.
	Words []uint64
	// Owes is the log index that this node must catch up to before it may vote again, or 0 if it
	// may vote now.
	Owes uint64 `json:",omitempty"`
	// Others holds the last accepted start of each other member, by node ID.
	Others map[string]Start
}

// Start identifies the process that is accepted as a given member, and records the progress that it
// last reported. Term and Commit never decrease unless the member's data directory is rolled back.
type Start struct {
	Dir          string // see Identity.DirName
	Word         uint64 // the process's random nonce
	Addr         string
	Starts       uint64 // start count of the directory, including this start
	Term, Commit uint64
}

// StartsFile persists Starts. The file is preallocated and overwritten in place, alternating
// between two slots, so a node can start on a full disk and a torn write leaves the other slot
// intact. A nil *StartsFile discards writes.
type StartsFile struct {
	mu          sync.Mutex
	f           *os.File
	serial      uint64
	durableSlot int       // the slot known to be durable; writes go to the other slot
	synced      time.Time // time of the last sync
}

// OpenStarts opens or creates the starts file and returns its content.
func (d *Dir) OpenStarts() (*StartsFile, Starts, error) {
	f, err := d.root.OpenFile(StartsFileName, os.O_RDWR, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		if err = atomicfile.WriteIn(d.root, StartsFileName, make([]byte, 2*startsSlotSize)); err == nil {
			f, err = d.root.OpenFile(StartsFileName, os.O_RDWR, 0o600)
		}
	}
	if err != nil {
		return nil, Starts{}, err
	}
	file := &StartsFile{f: f}
	s, err := file.read()
	if err != nil {
		return nil, Starts{}, errors.Join(fmt.Errorf("%s: %w", d.File(StartsFileName), err), f.Close())
	}
	return file, s, nil
}

// read returns the content of the newer valid slot.
func (f *StartsFile) read() (s Starts, err error) {
	if err := f.f.Sync(); err != nil { // the previous process may have been killed before syncing
		return s, err
	}
	buf := make([]byte, startsSlotSize)
	for slot := range 2 {
		if _, err := f.f.ReadAt(buf, int64(slot*startsSlotSize)); err != nil {
			return Starts{}, err
		}
		if serial, text := parseSlot(buf); serial > f.serial {
			var read Starts
			if json.Unmarshal(text, &read) == nil {
				f.serial, f.durableSlot, s = serial, slot, read
			}
		}
	}
	return s, nil
}

// parseSlot decodes a slot. serial is 0 if the slot is invalid.
func parseSlot(b []byte) (serial uint64, text []byte) {
	size := binary.LittleEndian.Uint32(b[len(startsMagic)+8:])
	if string(b[:len(startsMagic)]) != startsMagic || int(size) > len(b)-startsHeaderSize {
		return 0, nil
	}
	text = b[startsHeaderSize : startsHeaderSize+int(size)]
	if binary.LittleEndian.Uint32(b[startsHeaderSize-4:]) != slotSum(b[:startsHeaderSize-4], text) {
		return 0, nil
	}
	return binary.LittleEndian.Uint64(b[len(startsMagic):]), slices.Clone(text)
}

func slotSum(head, text []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(head, table), table, text)
}

// Save writes s. Without sync, the write survives a process crash but not power loss, and does not
// compete with the log for the disk.
func (f *StartsFile) Save(s Starts, sync bool) error {
	if f == nil {
		return nil
	}
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if len(text) > startsSlotSize-startsHeaderSize {
		return fmt.Errorf("cannot write the %s file: record too large (%d bytes)", StartsFileName, len(text))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.serial++
	b := append(make([]byte, 0, startsHeaderSize+len(text)), startsMagic...)
	b = binary.LittleEndian.AppendUint64(b, f.serial)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(text)))
	b = binary.LittleEndian.AppendUint32(b, slotSum(b, text))
	slot := 1 - f.durableSlot
	if _, err := f.f.WriteAt(append(b, text...), int64(slot*startsSlotSize)); err != nil || !sync {
		return err
	}
	if err := logstore.Datasync(f.f); err != nil {
		return err
	}
	f.durableSlot, f.synced = slot, time.Now()
	return nil
}

// SyncOverdue reports whether the last sync is older than maxAge.
func (f *StartsFile) SyncOverdue(maxAge time.Duration) bool {
	if f == nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.synced) > maxAge
}

// Close closes the file.
func (f *StartsFile) Close() {
	if f != nil {
		f.f.Close()
	}
}
