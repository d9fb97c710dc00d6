package logstore

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const sector = 512

// memDisk is an in-memory fileSystem that simulates power loss. Synced state always survives. Each
// unsynced sector may revert to any of its versions since the last sync, and each unsynced
// directory change may or may not survive.
type memDisk struct {
	inodes map[string]*inode // by name; nil for directories
	synced map[string]*inode // the durable names
	moves  []move            // directory changes since the last sync
	steps  int               // writes, syncs and directory changes so far
	// before is called before each step and fails the step by returning an error. Parts of a failed
	// write may still survive power loss.
	before func(step int, what string) error
}

type move struct {
	name string
	to   *inode // nil for a removal
	dir  bool
	from string // old name of a renamed directory
}

type inode struct {
	name             string
	content, durable []byte
	// versions holds each sector's contents since the last sync.
	versions map[int][][]byte
}

func newMemDisk() *memDisk {
	return &memDisk{inodes: map[string]*inode{}, synced: map[string]*inode{}}
}

func (d *memDisk) step(what string) error {
	d.steps++
	if d.before == nil {
		return nil
	}
	return d.before(d.steps, what)
}

func (d *memDisk) open(path string, _ bool) (file, error) {
	if i := d.inodes[path]; i != nil {
		return &memFile{d, i}, nil
	}
	return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
}

func (d *memDisk) create(path string) (file, error) {
	if err := d.step("create " + path); err != nil {
		return nil, err
	}
	i := &inode{name: path, versions: map[int][][]byte{}}
	d.inodes[path] = i
	d.moves = append(d.moves, move{name: path, to: i})
	return &memFile{d, i}, nil
}

func (d *memDisk) mkdir(path string) error {
	d.inodes[path] = nil
	return nil
}

func (d *memDisk) rename(from, to string) error {
	if err := d.step("rename " + from); err != nil {
		return err
	}
	if i, ok := d.inodes[from]; ok && i != nil {
		d.moves = append(d.moves, move{name: from}, move{name: to, to: i})
		i.name = to
	} else {
		d.moves = append(d.moves, move{name: to, from: from, dir: true})
	}
	moveName(d.inodes, from, to)
	return nil
}

// moveName renames a file or a directory tree.
func moveName(names map[string]*inode, from, to string) {
	for name, i := range maps.Clone(names) {
		if rest, ok := strings.CutPrefix(name, from); ok && (rest == "" || rest[0] == '/') {
			delete(names, name)
			names[to+rest] = i
		}
	}
}

func (d *memDisk) remove(path string) error {
	if _, ok := d.inodes[path]; !ok {
		return fs.ErrNotExist
	}
	if err := d.step("remove " + path); err != nil {
		return err
	}
	delete(d.inodes, path)
	d.moves = append(d.moves, move{name: path})
	return nil
}

func (d *memDisk) removeAll(path string) error {
	for name := range maps.Clone(d.inodes) {
		if name == path || strings.HasPrefix(name, path+"/") {
			delete(d.inodes, name)
			d.moves = append(d.moves, move{name: name})
		}
	}
	return nil
}

func (d *memDisk) list(dir string) (names []string, err error) {
	exists := false
	for name := range d.inodes {
		exists = exists || name == dir
		if filepath.Dir(name) == dir {
			names, exists = append(names, filepath.Base(name)), true
		}
	}
	if !exists {
		return nil, &fs.PathError{Op: "open", Path: dir, Err: fs.ErrNotExist}
	}
	return names, nil
}

// syncDir makes all names durable; the log has only one directory.
func (d *memDisk) syncDir(string) error {
	if err := d.step("sync the directory"); err != nil {
		return err
	}
	d.synced, d.moves = maps.Clone(d.inodes), nil
	return nil
}

func (d *memDisk) lock(file, string, bool) error { return nil }

type memFile struct {
	d *memDisk
	i *inode
}

func (f *memFile) ReadAt(b []byte, at int64) (int, error) {
	if at >= int64(len(f.i.content)) {
		return 0, io.EOF
	}
	n := copy(b, f.i.content[at:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memFile) WriteAt(b []byte, at int64) (int, error) {
	err := f.d.step("write " + f.i.name)
	if err != nil && !errors.Is(err, errPower) {
		return 0, err
	}
	f.i.write(b, at)
	return len(b), err
}

func (f *memFile) writeAsync(b []byte) error {
	_, err := f.WriteAt(b, 0)
	return err
}

func (f *memFile) fill(size int64) error { return writeZeros(f, 0, size) }

func (*memFile) buffer(int64, int) []byte { return nil }

func (f *memFile) append(b []byte, at int64) error {
	if _, err := f.WriteAt(b, at); err != nil {
		return err
	}
	return f.Sync()
}

func (*memFile) finishAppends() {}

func (i *inode) write(b []byte, at int64) {
	if end := int(at) + len(b); end > len(i.content) {
		i.content = append(i.content, make([]byte, end-len(i.content))...)
	}
	copy(i.content[at:], b)
	for s := int(at) / sector; s*sector < int(at)+len(b); s++ {
		i.versions[s] = append(i.versions[s], bytes.Clone(i.content[s*sector:min((s+1)*sector, len(i.content))]))
	}
}

// Sync simulates fsyncgate: after a failure the pages are considered clean but remain readable.
func (f *memFile) Sync() error {
	if err := f.d.step("sync " + f.i.name); err != nil {
		if !errors.Is(err, errPower) {
			clear(f.i.versions)
		}
		return err
	}
	f.i.durable = f.i.durable[:min(len(f.i.durable), len(f.i.content))]
	if len(f.i.durable) < len(f.i.content) {
		f.i.durable = append(f.i.durable, make([]byte, len(f.i.content)-len(f.i.durable))...)
	}
	for s, v := range f.i.versions {
		copy(f.i.durable[s*sector:], v[len(v)-1])
	}
	clear(f.i.versions)
	return nil
}

// Truncate changes the size. After power loss the file has the old or the new size.
func (f *memFile) Truncate(size int64) error {
	if err := f.d.step("truncate " + f.i.name); err != nil {
		return err
	}
	f.i.content = f.i.content[:size]
	maps.DeleteFunc(f.i.versions, func(s int, _ [][]byte) bool { return int64(s)*sector >= size })
	return nil
}

func (f *memFile) reserve(int64) error { return f.d.step("reserve " + f.i.name) }

func (f *memFile) Size() (int64, error) { return int64(len(f.i.content)), nil }

func (f *memFile) Close() error { return nil }

// errPower is returned by every step after power loss.
var errPower = errors.New("the power is gone")

var errFull = &fs.PathError{Op: "write", Err: syscall.ENOSPC}

// killed returns the disk after a process crash. All writes are visible, but unsynced writes can
// still be lost.
func (d *memDisk) killed() *memDisk {
	left := newMemDisk()
	copies := map[*inode]*inode{nil: nil}
	copied := func(i *inode) *inode {
		if copies[i] == nil && i != nil {
			c := &inode{name: i.name, content: bytes.Clone(i.content), durable: bytes.Clone(i.durable), versions: map[int][][]byte{}}
			for s, v := range i.versions {
				c.versions[s] = slices.Clone(v)
			}
			copies[i] = c
		}
		return copies[i]
	}
	for name, i := range d.inodes {
		left.inodes[name] = copied(i)
	}
	for name, i := range d.synced {
		left.synced[name] = copied(i)
	}
	for _, m := range d.moves {
		m.to = copied(m.to)
		left.moves = append(left.moves, m)
	}
	return left
}

// syncedOnly returns the disk after a power loss that drops all unsynced changes.
func (d *memDisk) syncedOnly() *memDisk { return d.after(func(int) int { return 0 }) }

// randomLoss returns the disk after a power loss that keeps a random subset of the unsynced
// changes.
func (d *memDisk) randomLoss(rnd *rand.Rand) *memDisk {
	// Vary the survival rate from few sectors to nearly all.
	odds := []int{1, 2, 5}[rnd.IntN(3)]
	few := rnd.IntN(2) == 0
	return d.after(func(n int) int {
		if (rnd.IntN(odds+1) == 0) != few {
			return rnd.IntN(n)
		}
		if few {
			return 0
		}
		return n - 1
	})
}

// dirty returns the number of unsynced sectors, or -1 if a sector has changed more than once or a
// directory has changed.
func (d *memDisk) dirty() (sectors int) {
	if len(d.moves) > 0 {
		return -1
	}
	for _, i := range d.synced {
		for _, v := range i.forms() {
			if len(v) > 1 {
				return -1
			}
			sectors++
		}
	}
	return sectors
}

func (i *inode) forms() map[int][][]byte {
	if i == nil {
		return nil
	}
	return i.versions
}

// after returns the disk after a power loss. choose picks among the n versions of each sector or
// name, from the synced version (0) to the newest (n-1).
func (d *memDisk) after(choose func(n int) int) *memDisk {
	names := maps.Clone(d.synced)
	for _, m := range d.moves {
		switch {
		case choose(2) == 0:
		case m.dir:
			moveName(names, m.from, m.name)
		case m.to == nil:
			delete(names, m.name)
		default:
			names[m.name] = m.to
		}
	}
	left := newMemDisk()
	copies := map[*inode]*inode{nil: nil}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		i := names[name]
		if copies[i] == nil && i != nil {
			copies[i] = i.after(choose)
			copies[i].name = name
		}
		left.inodes[name] = copies[i]
	}
	left.synced = maps.Clone(left.inodes)
	return left
}

func (i *inode) after(choose func(n int) int) *inode {
	durable := bytes.Clone(i.durable)
	if len(i.content) < len(durable) && choose(2) > 0 {
		durable = durable[:len(i.content)]
	}
	if len(i.content) > len(durable) && choose(2) > 0 {
		durable = append(durable, make([]byte, len(i.content)-len(durable))...)
	}
	for _, s := range slices.Sorted(maps.Keys(i.versions)) {
		v := i.versions[s]
		if k := choose(len(v) + 1); k > 0 && s*sector < len(durable) {
			copy(durable[s*sector:], v[k-1])
		}
	}
	return &inode{content: bytes.Clone(durable), durable: durable, versions: map[int][][]byte{}}
}
