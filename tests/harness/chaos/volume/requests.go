//go:build linux

package volume

import (
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// requests applies a volume's faults to the kernel's requests, and passes them on.
type requests struct {
	fuse.RawFileSystem
	v *Volume
}

// directFlags are removed for the real file. The kernel sends a sync after each write that needs one.
const directFlags = syscall.O_DIRECT | syscall.O_SYNC

// Open keeps the file's cached pages, as a real file system does. FUSE drops them by default, and bbolt disables
// readahead, so a restarted node would fetch its log from this process one page at a time.
func (r *requests) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	in.Flags &^= directFlags
	status := r.RawFileSystem.Open(cancel, in, out)
	out.OpenFlags |= fuse.FOPEN_KEEP_CACHE
	return status
}

func (r *requests) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	in.Flags &^= directFlags
	return r.RawFileSystem.Create(cancel, in, name, out)
}

func (r *requests) Fsync(<-chan struct{}, *fuse.FsyncIn) fuse.Status { return r.v.sync() }

func (r *requests) FsyncDir(<-chan struct{}, *fuse.FsyncIn) fuse.Status { return r.v.sync() }

func (r *requests) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	time.Sleep(time.Duration(r.v.readDelay.Load()))
	return r.RawFileSystem.Read(cancel, in, buf)
}

// Writev makes go-fuse call Write instead.
func (r *requests) Writev(<-chan struct{}, *fuse.WriteIn, [][]byte) (uint32, fuse.Status) {
	return 0, fuse.ENOSYS
}

func (r *requests) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if !r.fits(in.InHeader, in.Offset+uint64(len(data))) {
		return 0, fuse.Status(syscall.ENOSPC)
	}
	return r.RawFileSystem.Write(cancel, in, data)
}

func (r *requests) Fallocate(cancel <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if !r.fits(in.InHeader, in.Offset+in.Length) {
		return fuse.Status(syscall.ENOSPC)
	}
	return r.RawFileSystem.Fallocate(cancel, in)
}

func (r *requests) StatFs(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	status := r.RawFileSystem.StatFs(cancel, in, out)
	if free, filled := r.v.free(); filled && status.Ok() {
		out.Bfree, out.Bavail = free/uint64(out.Frsize), free/uint64(out.Frsize)
	}
	return status
}

// fits reports whether a file may have data up to the given size. It assumes that a file's holes are at its end, as in bbolt.
func (r *requests) fits(file fuse.InHeader, size uint64) bool {
	free, filled := r.v.free()
	var attr fuse.AttrOut
	return !filled || !r.GetAttr(nil, &fuse.GetAttrIn{InHeader: file}, &attr).Ok() || size <= attr.Blocks*blockSize+free
}
