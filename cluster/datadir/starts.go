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
	startsMagic = "RKVstart"
	startsHalf  = 32 << 10 // bytes of the file's two halves, each of which holds all of it
	startsHead  = len(startsMagic) + 16
)

// Starts is what a node must know of starts, its own and the others', when it is started
// again. Maps and slices in it are replaced, never changed.
type Starts struct {
	Cluster string // the cluster that all of it is about
	// Starts counts the starts of this data directory. Words are those that its last
	// processes drew.
	Starts uint64
	Words  []uint64
	// Owes is the log index that this node must reach before it may vote again; 0 is none.
	Owes uint64 `json:",omitempty"`
	// Others are the other members, by node id.
	Others map[string]Start
}

// Start is the start of a member that counts, and how far that member was when it last told.
// Term and commit index never fall on one disk.
type Start struct {
	Dir          string // the data directory's name
	Word         uint64 // that the process drew
	Addr         string
	Starts       uint64 // how many the directory had had, with this one
	Term, Commit uint64
}

// StartsFile keeps Starts. The file is made once and then written in place, one half after
// the other. So a node can start while its disk is full, and a write that was cut off leaves
// the other half. A nil StartsFile keeps nothing.
type StartsFile struct {
	mu     sync.Mutex
	f      *os.File
	serial uint64
	whole  int       // the half that is on disk for sure; the other one may be written
	synced time.Time // when that was
}

// OpenStarts reads the file, or makes it. If neither is possible, nothing is known.
func (d *Dir) OpenStarts() (*StartsFile, Starts, error) {
	f, err := d.root.OpenFile(StartsName, os.O_RDWR, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		if err = atomicfile.WriteIn(d.root, StartsName, make([]byte, 2*startsHalf)); err == nil {
			f, err = d.root.OpenFile(StartsName, os.O_RDWR, 0o600)
		}
	}
	if err != nil {
		return nil, Starts{}, err
	}
	file := &StartsFile{f: f}
	s, err := file.read()
	if err != nil {
		return nil, Starts{}, errors.Join(fmt.Errorf("%s: %w", d.File(StartsName), err), f.Close())
	}
	return file, s, nil
}

// read returns what the newer of the two halves holds.
func (f *StartsFile) read() (s Starts, err error) {
	if err := f.f.Sync(); err != nil { // what a process wrote that was killed since
		return s, err
	}
	buf := make([]byte, startsHalf)
	for half := range 2 {
		if _, err := f.f.ReadAt(buf, int64(half*startsHalf)); err != nil {
			return Starts{}, err
		}
		if serial, text := readHalf(buf); serial > f.serial {
			var read Starts
			if json.Unmarshal(text, &read) == nil {
				f.serial, f.whole, s = serial, half, read
			}
		}
	}
	return s, nil
}

// readHalf returns the content of a half. serial is 0 if there is none.
func readHalf(b []byte) (serial uint64, text []byte) {
	size := binary.LittleEndian.Uint32(b[len(startsMagic)+8:])
	if string(b[:len(startsMagic)]) != startsMagic || int(size) > len(b)-startsHead {
		return 0, nil
	}
	text = b[startsHead : startsHead+int(size)]
	if binary.LittleEndian.Uint32(b[startsHead-4:]) != halfSum(b[:startsHead-4], text) {
		return 0, nil
	}
	return binary.LittleEndian.Uint64(b[len(startsMagic):]), slices.Clone(text)
}

func halfSum(head, text []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(head, table), table, text)
}

// Save writes all of it. Without sync it outlives the process but not the machine, and costs
// the log's disk nothing.
func (f *StartsFile) Save(s Starts, sync bool) error {
	if f == nil {
		return nil
	}
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if len(text) > startsHalf-startsHead {
		return fmt.Errorf("%s: %d bytes do not fit", StartsName, len(text))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.serial++
	b := append(make([]byte, 0, startsHead+len(text)), startsMagic...)
	b = binary.LittleEndian.AppendUint64(b, f.serial)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(text)))
	b = binary.LittleEndian.AppendUint32(b, halfSum(b, text))
	half := 1 - f.whole
	if _, err := f.f.WriteAt(append(b, text...), int64(half*startsHalf)); err != nil || !sync {
		return err
	}
	if err := logstore.Datasync(f.f); err != nil {
		return err
	}
	f.whole, f.synced = half, time.Now()
	return nil
}

// Stale reports whether the last synced write is longer ago than that.
func (f *StartsFile) Stale(after time.Duration) bool {
	if f == nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.synced) > after
}

// Close closes the file.
func (f *StartsFile) Close() {
	if f != nil {
		f.f.Close()
	}
}
