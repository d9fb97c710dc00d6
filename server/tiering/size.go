package tiering

import (
	"context"
	"fmt"
	"os"
	"strconv"

	"github.com/dustin/go-humanize"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// A SizeFile is the path of a file that says how much data a start would load, while some of that data is cold. It is
// only a hint, so errors in reading and writing it are ignored.
type SizeFile string

// CheckFits returns an error if the node last ran with more data than the usable memory holds without tiering. usable is 0
// if it is unknown.
func (f SizeFile) CheckFits(usable int64) error {
	const fixedOverhead = 16 << 20
	size := f.read()
	if usable == 0 || size == 0 || size+size/8+fixedOverhead <= usable { // pages take up to an eighth more
		return nil
	}
	return fmt.Errorf("this node last ran with --data-tiering yes and %s of data, which does not fit in %s of usable memory: keep that flag or add memory; "+
		"to do without it, first delete keys and run RAFT.SNAPSHOT", humanize.IBytes(uint64(size)), humanize.IBytes(uint64(usable)))
}

// Remove deletes the file.
func (f SizeFile) Remove() { _ = os.Remove(string(f)) }

// Follow keeps the file current until ctx is done.
func (f SizeFile) Follow(ctx context.Context, m Machine, node Node) {
	written := f.read()
	p := peak{sinceSnapshot: written}
	for ; ctx.Err() == nil; sleep.For(ctx, checkInterval/4) {
		if node.Loading() {
			continue
		}
		size := p.update(m.Bytes(), node.Local().Snapshots)
		changed := max(size-written, written-size) > written/100
		if changed && (written != 0 || m.TieringStats().Keys > 0) && f.write(size) == nil {
			written = size
		}
	}
}

func (f SizeFile) read() int64 {
	text, _ := os.ReadFile(string(f))
	size, _ := strconv.ParseInt(string(text), 10, 64)
	return size
}

// write overwrites the file in place, which needs no space on a full disk.
func (f SizeFile) write(size int64) error {
	file, err := os.OpenFile(string(f), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = fmt.Fprintf(file, "%019d", size)
	return err
}

// peak tracks the largest size of the data since the start of the newest snapshot, which is what a start goes through.
type peak struct {
	sinceSnapshot int64
	sinceNext     int64 // since the earliest time at which the next snapshot can have started
	written       int64 // api.Snapshots.Written at the last update
}

func (p *peak) update(size int64, s api.Snapshots) int64 {
	p.sinceSnapshot, p.sinceNext = max(p.sinceSnapshot, size), max(p.sinceNext, size)
	switch {
	case s.Changes == 0:
		p.sinceSnapshot = size
	case s.Written != p.written:
		p.sinceSnapshot = p.sinceNext
	}
	if p.written = s.Written; s.Writing < 0 {
		p.sinceNext = size
	}
	return p.sinceSnapshot
}
