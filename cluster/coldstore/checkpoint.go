package coldstore

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/fsm"
)

// checkpoint implements fsm.ColdCheckpoint with a directory of hard links.
type checkpoint struct {
	files *files
	dir   string
	kept  map[uint32]*file // nil for a file that could not be linked
}

func (fs *files) NewCheckpoint(dir string) fsm.ColdCheckpoint {
	return &checkpoint{files: fs, dir: dir, kept: make(map[uint32]*file)}
}

// Keep fails if the file was deleted or truncated from outside, or the file system cannot link it. The snapshot then
// reads the values, so it finds any damage before it replaces the log.
func (c *checkpoint) Keep(number uint32) bool {
	f, known := c.kept[number]
	if !known {
		f, _ = c.files.find(number)
		if f != nil && (f.mayHaveLostWrites() || !c.files.hasFullSize(f) || os.MkdirAll(c.dir, 0o700) != nil || os.Link(c.files.path(number), filepath.Join(c.dir, fileName(number))) != nil) {
			f = nil
		}
		c.kept[number] = f
	}
	return f != nil
}

func (fs *files) hasFullSize(f *file) bool {
	fs.appendMu.Lock()
	written := f.Size
	fs.appendMu.Unlock() // Append must not wait for a Stat that hangs
	stat, err := f.Stat()
	return err == nil && stat.Size() >= written
}

func (c *checkpoint) Finish() ([]byte, error) {
	c.files.Seal() // a manifest must not hold the key of later values
	var infos []fileInfo
	for _, number := range slices.Sorted(maps.Keys(c.kept)) {
		if f := c.kept[number]; f != nil {
			if err := f.sync(); err != nil {
				return nil, err
			}
			infos = append(infos, f.fileInfo)
		}
	}
	if len(infos) == 0 {
		return nil, nil
	}
	if err := cmp.Or(atomicfile.SyncDir(c.dir), atomicfile.SyncDir(filepath.Dir(c.dir))); err != nil {
		return nil, err
	}
	return binary.Append(nil, binary.LittleEndian, infos)
}

// openCheckpoint opens the files of a manifest in dir.
func openCheckpoint(dir string, manifest []byte) (map[uint32]*file, error) {
	infos, err := parseManifest(manifest)
	if err != nil {
		return nil, err
	}
	opened := make(map[uint32]*file, len(infos))
	for _, info := range infos {
		f, err := info.open(filepath.Join(dir, fileName(info.Number)))
		if err != nil {
			closeAll(opened)
			return nil, err
		}
		opened[info.Number] = f
	}
	return opened, nil
}

func closeAll(files map[uint32]*file) {
	for _, f := range files {
		f.Close()
	}
}

func (fs *files) Restore(dir string) func(manifest []byte) error {
	fs.appendMu.Lock()
	defer fs.appendMu.Unlock()
	entries, _ := os.ReadDir(dir) // the manifest shows what is missing
	for _, e := range entries {
		number, _ := strconv.ParseUint(e.Name(), 10, 31)
		fs.lastFile = max(fs.lastFile, uint32(number))
	}
	return func(manifest []byte) error {
		opened, err := openCheckpoint(dir, manifest)
		if err == nil {
			err = fs.adopt(opened)
		}
		if err != nil {
			closeAll(opened)
		}
		return err
	}
}

// adopt gives files a second name in the Store, which outlasts their checkpoint.
func (fs *files) adopt(opened map[uint32]*file) error {
	if err := fs.store.makeDir(); err != nil {
		return err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for number, f := range opened {
		if fs.open[number] != nil {
			return fmt.Errorf("%s appeared while the snapshot was being loaded", f.Name())
		}
		_ = os.Link(f.Name(), fs.path(number)) // without a link the open file stays readable, and Keep fails
		fs.open[number] = f
		fs.size.Add(f.Size)
	}
	return nil
}
