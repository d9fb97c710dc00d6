//go:build linux

package volume

import (
	"strings"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// A gate holds each request of a volume while its place is stalled, and then passes it on.
type gate struct {
	fuse.RawFileSystem
	stalls *Stalls
	server *fuse.Server

	mu    sync.Mutex
	kinds map[uint64]string // guarded by mu; the Place.File of each node ID that the kernel knows
}

func newGate(next fuse.RawFileSystem, stalls *Stalls, name string) *gate {
	return &gate{RawFileSystem: next, stalls: stalls, kinds: map[uint64]string{fuse.FUSE_ROOT_ID: name}}
}

// Init is called before the first request.
func (g *gate) Init(server *fuse.Server) {
	g.server = server
	g.RawFileSystem.Init(server)
	g.stalls.mu.Lock()
	defer g.stalls.mu.Unlock()
	g.stalls.gates = append(g.stalls.gates, g)
}

// isMapped reports whether a kind of file belongs to bbolt, which maps it into memory and so needs the page cache. All
// other files bypass the cache, so that each read reaches the gate. Mapping one of those fails with ENODEV.
func isMapped(kind string) bool { return strings.Contains(kind, ".db") }

// evictMapped drops the cached pages of the mapped files whose reads match, so that the next access reaches the gate.
func (g *gate) evictMapped(matches func(Place) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for node, kind := range g.kinds {
		if isMapped(kind) && matches(Place{"read", kind}) {
			// InodeNotify gets a goroutine, because it waits for pages that a blocked call has locked.
			go g.server.InodeNotify(node, 0, 0)
		}
	}
}

func (g *gate) kind(node uint64) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.kinds[node]
}

// pass waits until a call on a file may continue, and returns the file's kind.
func (g *gate) pass(call string, node uint64) string {
	kind := g.kind(node)
	g.stalls.pass(Place{call, kind})
	return kind
}

// passEntry is like pass for an entry of a directory.
func (g *gate) passEntry(call string, dir uint64, name string) string {
	kind := fileKind(g.kind(dir), name)
	g.stalls.pass(Place{call, kind})
	return kind
}

// learn notes the kind of the file in a reply. A file with several names keeps the kind of the first.
func (g *gate) learn(kind string, out *fuse.EntryOut, status fuse.Status) fuse.Status {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.kinds[out.NodeId]; status.Ok() && (!known || out.IsDir() || out.Nlink == 1) {
		g.kinds[out.NodeId] = kind
	}
	return status
}

func bypassCache(kind string, out *fuse.OpenOut) {
	if !isMapped(kind) {
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO
	}
}

func (g *gate) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	defer bypassCache(g.pass("open", in.NodeId), out)
	return g.RawFileSystem.Open(cancel, in, out)
}

func (g *gate) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	kind := g.passEntry("open", in.NodeId, name)
	defer bypassCache(kind, &out.OpenOut)
	return g.learn(kind, &out.EntryOut, g.RawFileSystem.Create(cancel, in, name, out))
}

func (g *gate) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	g.pass("open", in.NodeId)
	return g.RawFileSystem.OpenDir(cancel, in, out)
}

func (g *gate) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	g.pass("read", in.NodeId)
	return g.RawFileSystem.Read(cancel, in, buf)
}

func (g *gate) ReadDir(cancel <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	g.pass("read", in.NodeId)
	return g.RawFileSystem.ReadDir(cancel, in, out)
}

// Write also syncs if the file was opened with O_DSYNC. The kernel sends a separate fsync request only for files that
// use the page cache, so the gate makes that call for the others.
func (g *gate) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	kind := g.pass("write", in.NodeId)
	n, status := g.RawFileSystem.Write(cancel, in, data)
	if status.Ok() && in.Flags&syscall.O_DSYNC != 0 && !isMapped(kind) {
		status = g.Fsync(cancel, &fuse.FsyncIn{InHeader: in.InHeader, Fh: in.Fh})
	}
	return n, status
}

func (g *gate) Fallocate(cancel <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	g.pass("write", in.NodeId)
	return g.RawFileSystem.Fallocate(cancel, in)
}

func (g *gate) SetAttr(cancel <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	g.pass("write", in.NodeId)
	return g.RawFileSystem.SetAttr(cancel, in, out)
}

func (g *gate) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	g.pass("sync", in.NodeId)
	return g.RawFileSystem.Fsync(cancel, in)
}

func (g *gate) FsyncDir(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	g.pass("sync", in.NodeId)
	return g.RawFileSystem.FsyncDir(cancel, in)
}

func (g *gate) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	kind := g.passEntry("stat", in.NodeId, name)
	return g.learn(kind, out, g.RawFileSystem.Lookup(cancel, in, name, out))
}

func (g *gate) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	g.pass("stat", in.NodeId)
	return g.RawFileSystem.GetAttr(cancel, in, out)
}

func (g *gate) StatFs(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	g.pass("stat", in.NodeId)
	return g.RawFileSystem.StatFs(cancel, in, out)
}

func (g *gate) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	kind := g.passEntry("link", in.NodeId, name)
	return g.learn(kind, out, g.RawFileSystem.Mkdir(cancel, in, name, out))
}

func (g *gate) Link(cancel <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	kind := g.passEntry("link", in.NodeId, name)
	return g.learn(kind, out, g.RawFileSystem.Link(cancel, in, name, out))
}

func (g *gate) Rename(cancel <-chan struct{}, in *fuse.RenameIn, oldName, newName string) fuse.Status {
	g.passEntry("link", in.Newdir, newName)
	return g.RawFileSystem.Rename(cancel, in, oldName, newName)
}

func (g *gate) Unlink(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	g.passEntry("link", in.NodeId, name)
	return g.RawFileSystem.Unlink(cancel, in, name)
}

func (g *gate) Rmdir(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	g.passEntry("link", in.NodeId, name)
	return g.RawFileSystem.Rmdir(cancel, in, name)
}
