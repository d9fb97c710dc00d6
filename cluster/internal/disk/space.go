package disk

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/sys/statfs"
)

const (
	// ballastFile only takes up space. It is removed when the disk is full, so that the small
	// entries that an election or a tick needs find room.
	ballastFile = "ballast"
	ballast     = 4 << 20
	ballastFor  = 64 << 10 // it is removed for entries of at most this many bytes
	// inodeReserve is how many files a disk must have room for: those that the log, a snapshot
	// and the steps of the data directory make before they remove others.
	inodeReserve = 16
	// probeFile is made to see whether there is room, at most once in probePause.
	probeFile  = "space.tmp"
	probePause = 2 * time.Second
	// copyRoom, or half the reserve if that is more, must be free for entries if the file
	// system copies on write. copyLeast is enough for small ones, which elections and ticks need.
	copyRoom  = 16 << 20
	copyLeast = 1 << 20
)

// copying are the file systems that copy on write, by the number that statfs gives them. What
// overwrites the log's prepared space is written to another place there. So a full disk would
// fail a write that is under way, and end this node.
var copying = map[uint32]string{0x9123683e: "btrfs", 0x2fc12fc1: "ZFS", 0xca451a4e: "bcachefs"}

// learnKind finds out whether the file system copies on write, and says so.
func (d *Disk) learnKind() {
	var s unix.Statfs_t
	if d.statfs(d.cfg.Dir.Path(), &s) != nil {
		return
	}
	kind, copies := copying[uint32(s.Type)]
	if d.copies = copies; copies {
		d.cfg.Log.Info("the data directory's file system needs free space even to write where space was set aside; with less than the reserve free, writes are refused", "file-system", kind, "reserve", d.reserve(&s))
	}
}

// reserve is how many bytes must be free: as many as is configured, and on a file system that
// copies on write at least enough for what comes between two measures.
func (d *Disk) reserve(s *unix.Statfs_t) int64 {
	if _, copies := copying[uint32(s.Type)]; copies {
		return max(d.cfg.Reserve, 2*copyRoom)
	}
	return d.cfg.Reserve
}

// Begin prepares the disk for a node that starts: it removes what a crash left, and sets the
// ballast aside.
func (d *Disk) Begin() {
	_ = d.cfg.Dir.Root().Remove(probeFile)
	d.Measure()
	if !d.Short() {
		_ = d.takeBallast() // if it fails, a full disk does more harm; it is tried again later
	}
}

// Short reports whether less than the reserve was free at the last measure, or a write found no
// space since.
func (d *Disk) Short() bool { return d.short.Load() }

// Measure compares what is free with the reserve. A disk that was short must have some more than
// that, or leadership would move to and fro at the limit.
func (d *Disk) Measure() {
	var s unix.Statfs_t
	if d.statfs(d.cfg.Dir.Path(), &s) != nil {
		return // the next write tells
	}
	was := d.Short()
	limit, inodes := d.reserve(&s), uint64(inodeReserve)
	if was {
		limit, inodes = limit+limit/4, inodes+inodes/4
	}
	free := statfs.Available(&s)
	short := free < limit || d.lacksInodes(&s, inodes) || d.stillDenied()
	if short == was {
		return
	}
	if !short && d.takeBallast() != nil {
		return
	}
	d.short.Store(short)
	if short {
		d.cfg.Log.Error("the disk is nearly full", "free", free, "reserve", d.reserve(&s), "free-inodes", s.Ffree, "data-dir", d.cfg.Dir.Path())
	} else {
		d.cfg.Log.Info("the disk has space again", "free", free)
	}
}

// Free is how many bytes the disk has left.
func (d *Disk) Free() (int64, error) {
	var s unix.Statfs_t
	err := d.statfs(d.cfg.Dir.Path(), &s)
	return statfs.Available(&s), err
}

// hasRoom reports whether entries of that many bytes can be written into space that was
// set aside. If that is not certain, it is asked before each write: so a write is refused
// that would have failed and ended this node.
func (d *Disk) hasRoom(size int) bool {
	if !d.copies {
		return true
	}
	least := int64(copyLeast)
	if size > ballastFor {
		least = max(copyRoom, d.cfg.Reserve/2) + int64(size)
	}
	free, err := d.Free()
	return err != nil || free >= least
}

// makeRoom gives up the ballast for a write that cannot be refused.
func (d *Disk) makeRoom() {
	if !d.hasRoom(0) {
		d.dropBallast()
	}
}

// deny notes that entries of that many bytes found no space.
func (d *Disk) deny(size int) {
	d.denied.Store(int64(size) + ballastFor)
	d.short.Store(true)
}

// stillDenied reports whether a write found no space and would find none now. What the file
// system says to be free is not all: a user may have a quota, a file a limit.
func (d *Disk) stillDenied() bool {
	size := d.denied.Load()
	if size == 0 {
		return false
	}
	if now := d.cfg.Now(); d.probed == 0 || now-d.probed > probePause {
		d.probed = now
		if d.probe(size) == nil {
			d.denied.CompareAndSwap(size, 0)
			return false
		}
	}
	return true
}

// lacksInodes reports whether a file system with a fixed number of inodes has fewer than so many
// left. If it says that it has none, it may only not count them: then a file is made to see.
func (d *Disk) lacksInodes(s *unix.Statfs_t, least uint64) bool {
	if s.Files == 0 || uint64(s.Ffree) >= least || d.countless {
		return false
	}
	d.countless = s.Ffree == 0 && d.probe(0) == nil
	return !d.countless
}

// probe makes a file of that many bytes and removes it.
func (d *Disk) probe(size int64) error {
	if err := d.occupy(probeFile, size); err != nil {
		return err
	}
	return d.cfg.Dir.Root().Remove(probeFile)
}

// occupy makes a file that takes up that many bytes, or none. The bytes are random,
// because zeroes take up nothing where a file system compresses them.
func (d *Disk) occupy(name string, size int64) error {
	f, err := d.cfg.Dir.Root().OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	text := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(text)
	_, err = f.Write(text)
	if err = errors.Join(err, f.Close()); err != nil {
		d.cfg.Dir.Root().Remove(name)
	}
	return err
}

// takeBallast makes the file, unless it is there.
func (d *Disk) takeBallast() error {
	size := cmp.Or(d.cfg.Ballast, ballast)
	if info, err := d.cfg.Dir.Root().Stat(ballastFile); err == nil && info.Size() == size {
		return nil
	}
	return d.occupy(ballastFile, size)
}

// dropBallast frees its space. It returns false if there was none.
func (d *Disk) dropBallast() bool { return d.cfg.Dir.Root().Remove(ballastFile) == nil }
