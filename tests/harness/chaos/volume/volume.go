//go:build linux

// Package volume makes the disk under a directory slow, hung or full, or stalls some of the calls on it. It is a FUSE
// file system that passes requests on to that directory, so a fault affects every file of any binary. Syncs take only
// the injected time and do not reach the real disk. The package does not know what the files are.
package volume

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// blockSize is the unit of a file's block count.
const blockSize = 512

// Volume is a mounted directory. Its methods are safe for concurrent use.
type Volume struct {
	dir       string
	readDelay atomic.Int64 // in nanoseconds

	mu       sync.Mutex
	delay    time.Duration // guarded by mu; of each sync
	resumed  chan struct{} // guarded by mu; nil unless the volume hangs
	capacity int64         // guarded by mu; the limit for used, or 0 for none
}

// Options configures a Volume.
type Options struct {
	// Stalls, if set, can block the volume's calls. Reads then bypass the page cache.
	Stalls *Stalls
	// Name is the start of each Place.File.
	Name string
	// Shared must be set if other hosts change the directory too. The kernel then caches no names or attributes.
	Shared bool
}

// Mount moves the calling thread into a new mount namespace, and mounts a volume over dir there. The thread must stay
// locked to its goroutine. Only the thread and the processes that it starts see the volume, which disappears with them.
func Mount(dir string, o Options) (*Volume, error) {
	root, err := fs.NewLoopbackRoot(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Unshare(syscall.CLONE_NEWNS); err != nil {
		return nil, fmt.Errorf("mount namespace: %w", err)
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return nil, fmt.Errorf("mount namespace: %w", err)
	}
	// go-fuse would leak the descriptor to the nodes, and a node that holds it can never exit from a hung sync.
	fd, err := syscall.Open("/dev/fuse", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("disk faults need /dev/fuse: %w", err)
	}
	options := fmt.Sprintf("fd=%d,rootmode=%o,user_id=%d,group_id=%d", fd, syscall.S_IFDIR, syscall.Geteuid(), syscall.Getegid())
	if err := syscall.Mount("chaos", dir, "fuse", syscall.MS_NOSUID|syscall.MS_NODEV, options); err != nil {
		return nil, errors.Join(fmt.Errorf("mount %s: %w", dir, err), syscall.Close(fd))
	}
	v := &Volume{dir: dir}
	// Passthrough would bypass Write, and an asynchronous direct write would skip its sync.
	opts := &fs.Options{MountOptions: fuse.MountOptions{
		MaxWrite: 1 << 20, DisableSplice: true, DisableXAttrs: true, DisabledCapabilities: fuse.CAP_PASSTHROUGH | fuse.CAP_ASYNC_DIO,
	}}
	// By default the kernel drops a file's cached pages whenever it sees a new modification time. If that races with a
	// write, a memory map can keep the old contents, which a real disk never shows, and bbolt then fails.
	opts.ExplicitDataCacheControl = true
	if !o.Shared {
		opts.EntryTimeout, opts.AttrTimeout = new(time.Second), new(time.Second)
	}
	var handler fuse.RawFileSystem = &requests{fs.NewNodeFS(root, opts), v}
	if o.Stalls != nil {
		handler, opts.DisableReadDirPlus = newGate(handler, o.Stalls, o.Name), true // the gate learns names from lookups
	}
	server, err := fuse.NewServer(handler, fmt.Sprint("/dev/fd/", fd), &opts.MountOptions)
	if err != nil {
		return nil, err
	}
	go server.Serve()
	return v, nil
}

// Slow makes each sync of a file or directory take d.
func (v *Volume) Slow(d time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.delay = d
}

// SlowReads makes each read that misses the page cache take d.
func (v *Volume) SlowReads(d time.Duration) { v.readDelay.Store(int64(d)) }

// Hang blocks all syncs until Heal. As on a real disk, a process cannot exit during a blocked sync.
func (v *Volume) Hang() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.resumed == nil {
		v.resumed = make(chan struct{})
	}
}

// Fill leaves the given number of bytes free. Deleting files frees more.
func (v *Volume) Fill(free int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.capacity = max(1, v.used()+free)
}

// Heal ends all faults.
func (v *Volume) Heal() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.resumed != nil {
		close(v.resumed)
	}
	v.delay, v.resumed, v.capacity = 0, nil, 0
	v.readDelay.Store(0)
}

func (v *Volume) sync() fuse.Status {
	v.mu.Lock()
	delay, resumed := v.delay, v.resumed
	v.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
	time.Sleep(delay)
	return fuse.OK
}

// free returns the number of free bytes, if the volume has been filled.
func (v *Volume) free() (bytes uint64, filled bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.capacity == 0 {
		return 0, false
	}
	return uint64(max(0, v.capacity-v.used())), true
}

// used returns the space that the files take. It skips files that disappear meanwhile.
func (v *Volume) used() (bytes int64) {
	_ = filepath.WalkDir(v.dir, func(_ string, entry iofs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			if info, err := entry.Info(); err == nil {
				bytes += info.Sys().(*syscall.Stat_t).Blocks * blockSize
			}
		}
		return nil
	})
	return bytes
}
