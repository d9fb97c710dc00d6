package disk

import (
	"cmp"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/sys/statfs"
)

const (
	// ballastFile reserves disk space. It is deleted when the disk is full, so that elections,
	// clock updates, deletes and a small snapshot can still be written.
	ballastFile    = "ballast"
	defaultBallast = 4 << 20
	maxSmallAppend = 64 << 10 // only appends up to this size may release the ballast
	// inodeReserve is the number of inodes that must stay free for new segments, snapshots and
	// temporary files.
	inodeReserve = 16
	// probeFile is created to test for free space, at most once per probeInterval.
	probeFile     = "space.tmp"
	probeInterval = 2 * time.Second
	// On a copy-on-write file system, an append starts only if the free space is at least
	// cowMinFree or half the reserve, whichever is larger. Appends up to maxSmallAppend bytes need
	// only cowMinFreeSmall.
	cowMinFree      = 16 << 20
	cowMinFreeSmall = 1 << 20
)

// cowFileSystems lists copy-on-write file systems by statfs magic number. Overwriting preallocated
// space needs new blocks there, so a full disk could fail an append midway, which is fatal.
var cowFileSystems = map[uint32]string{0x9123683e: "btrfs", 0x2fc12fc1: "ZFS", 0xca451a4e: "bcachefs"}

// detectCopyOnWrite records whether the data directory is on a copy-on-write file system.
func (d *Disk) detectCopyOnWrite() {
	var s unix.Statfs_t
	if d.statfs(d.cfg.Dir.Path(), &s) != nil {
		return
	}
	kind, cow := cowFileSystems[uint32(s.Type)]
	if d.copyOnWrite = cow; cow {
		d.cfg.Log.Info("data directory is on a copy-on-write file system; writes are refused when free space falls below the reserve", "file-system", kind, "reserve", d.reserve(&s))
	}
}

// reserve returns the number of bytes that must stay free. On a copy-on-write file system it is at
// least enough for the writes between two calls to Measure.
func (d *Disk) reserve(s *unix.Statfs_t) int64 {
	reserve := cmp.Or(d.cfg.Reserve, DefaultReserve(statfs.Total(s)))
	if _, cow := cowFileSystems[uint32(s.Type)]; cow {
		return max(reserve, 2*cowMinFree)
	}
	return reserve
}

// Start removes a leftover probe file, measures free space and creates the ballast.
func (d *Disk) Start() {
	_ = d.cfg.Dir.Root().Remove(probeFile)
	d.Measure()
}

// Low reports whether free space was below the reserve at the last Measure, or a write has failed
// for lack of space since.
func (d *Disk) Low() bool { return d.lowSpace.Load() }

// Measure compares free space with the reserve and updates the result of Low. Once space is low, it
// must rise above the reserve by a quarter of Space.Base to count as sufficient again, so that
// leadership does not flap at the threshold.
func (d *Disk) Measure() {
	d.measuring.Lock()
	defer d.measuring.Unlock()
	// A compaction that ends during the measurement may not show in it yet.
	compacting := d.cfg.Compactor.Compacting()
	space := Space{appended: d.appended.Load(), Snapshot: d.cfg.Compactor.SnapshotNeeds()}
	var s unix.Statfs_t
	if d.statfs(d.cfg.Dir.Path(), &s) != nil {
		return // the next write will report the problem
	}
	space.Free, space.Total, space.Base = statfs.Available(&s), statfs.Total(&s), d.reserve(&s)
	d.measureTiering(&space)
	if space.Reserve = space.Base; d.cfg.Reserve == 0 {
		space.Reserve += space.Snapshot + space.Compaction
	}
	d.measured.Store(&space)
	ballast, err := d.cfg.Dir.Root().Stat(ballastFile)
	d.hasBallast.Store(err == nil && ballast.Size() >= d.ballastSize()/2) // the size of some volumes varies

	wasLow := d.Low()
	limit, inodes := space.Reserve, uint64(inodeReserve)
	if wasLow {
		limit, inodes = limit+space.Base/4, inodes+inodes/4
	} else if compacting || d.cfg.Compactor.Compacting() { // writes wait instead of failing
		limit = space.Base / 2
	}
	low := d.stillDenied() || space.Free < limit || d.lacksInodes(&s, inodes)
	if !low && !d.hasBallast.Load() && space.Free >= space.Reserve+d.ballastSize() && d.createBallast() != nil {
		return
	}
	if low == wasLow {
		return
	}
	d.lowSpace.Store(low)
	if low {
		d.cfg.Log.Error("disk is nearly full", "free", space.Free, "reserve", space.Reserve, "free-inodes", s.Ffree, "data-dir", d.cfg.Dir.Path())
	} else {
		d.cfg.Log.Info("disk space has recovered", "free", space.Free)
	}
}

// Remeasure runs Measure in a goroutine started by spawn, and waits for at most maxDelay, because the file system
// may hang. It does nothing if the disk is known to be low.
func (d *Disk) Remeasure(spawn func(func())) {
	if d.Low() || !d.remeasuring.CompareAndSwap(false, true) {
		return
	}
	done := make(chan struct{})
	spawn(func() {
		d.Measure()
		d.remeasuring.Store(false)
		close(done)
	})
	select {
	case <-done:
	case <-time.After(maxDelay):
	}
}

// Free returns the number of free bytes.
func (d *Disk) Free() (int64, error) {
	var s unix.Statfs_t
	err := d.statfs(d.cfg.Dir.Path(), &s)
	return statfs.Available(&s), err
}

// Unreserved is like Free, but excludes the base reserve. The result may be negative.
func (d *Disk) Unreserved() (int64, error) {
	free, err := d.Free()
	return free - d.Space().Base, err
}

// hasSpace reports whether an append of size bytes can safely start. On a copy-on-write file system
// it checks free space first, so that a write that would fail fatally is rejected instead.
func (d *Disk) hasSpace(size int) bool {
	if !d.copyOnWrite {
		return true
	}
	minFree := int64(cowMinFreeSmall)
	if size > maxSmallAppend {
		minFree = max(cowMinFree, d.Space().Base/2) + int64(size)
	}
	free, err := d.Free()
	return err != nil || free >= minFree
}

// ensureSpace releases the ballast, if necessary, for a write that cannot be rejected.
func (d *Disk) ensureSpace() {
	if !d.hasSpace(0) {
		d.dropBallast()
	}
}

// recordDenied records that an append of size bytes failed because the disk is full.
func (d *Disk) recordDenied(size int) {
	d.deniedBytes.Store(int64(size) + maxSmallAppend)
	d.lowSpace.Store(true)
}

// stillDenied reports whether the last write that failed for lack of space would still fail. statfs
// does not reflect quotas or file size limits, so stillDenied writes a probe file.
func (d *Disk) stillDenied() bool {
	size := d.deniedBytes.Load()
	if size == 0 {
		return false
	}
	if now := d.cfg.Now(); d.lastProbe == 0 || now-d.lastProbe > probeInterval {
		d.lastProbe = now
		if d.probe(size) == nil {
			d.deniedBytes.CompareAndSwap(size, 0)
			return false
		}
	}
	return true
}

// lacksInodes reports whether fewer than minFree inodes are free. Some file systems report zero
// because they do not count inodes, so zero is confirmed with a probe file.
func (d *Disk) lacksInodes(s *unix.Statfs_t, minFree uint64) bool {
	if s.Files == 0 || uint64(s.Ffree) >= minFree || d.inodesUncounted {
		return false
	}
	d.inodesUncounted = s.Ffree == 0 && d.probe(0) == nil
	return !d.inodesUncounted
}

// probe creates and removes a file of the given size.
func (d *Disk) probe(size int64) error {
	if err := d.allocate(probeFile, size); err != nil {
		return err
	}
	return d.cfg.Dir.Root().Remove(probeFile)
}

// allocate creates a file of the given size, removing it on error. The content is random, because
// zeros take no space on a compressing file system.
func (d *Disk) allocate(name string, size int64) error {
	f, err := d.cfg.Dir.Root().OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, rand.NewChaCha8([32]byte{}), size)
	if err = errors.Join(err, f.Close()); err != nil {
		d.cfg.Dir.Root().Remove(name)
	}
	return err
}

func (d *Disk) ballastSize() int64 {
	return cmp.Or(d.cfg.Ballast, min(defaultBallast, DefaultReserve(d.Space().Total)/2))
}

func (d *Disk) createBallast() error {
	err := d.allocate(ballastFile, d.ballastSize())
	d.hasBallast.Store(err == nil)
	return err
}

// dropBallast deletes the ballast file and reports whether it existed.
func (d *Disk) dropBallast() bool {
	defer d.hasBallast.Store(false)
	return d.cfg.Dir.Root().Remove(ballastFile) == nil
}
