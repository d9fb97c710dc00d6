// Package scratch lets a tool build a state that is larger than its memory. It is data tiering without a node: values
// beyond a share of the memory go to encrypted files that have no names. The package does not know what the tool does.
package scratch

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/sys/statfs"
	"github.com/raftkv/raftkv/cluster/sys/tempfile"
	"github.com/raftkv/raftkv/fsm"
)

const (
	// hotPercent is the share of the memory that a state may take before it spills. A tool may hold two states, each
	// with its cache and the lag of spilling.
	hotPercent = 16
	// tightPercent replaces hotPercent if the disk has less than twice as much space as there is memory. Data that fits
	// into memory then leaves that space to the tool's output.
	tightPercent = 40
	// The files leave 1/reserveDivisor of the disk free, up to maxReserve, because a node may be running on it.
	reserveDivisor, maxReserve = 20, 1 << 30
	// checkBytes is how much is written between two checks of the free space.
	checkBytes = 1 << 20
)

// Config describes a tool's resources.
type Config struct {
	Dir    string // see tempfile.Dir
	Memory int64  // what the process may use; 0 if unknown
	// Warn is called at most once, if values must stay in memory although they exceed their share.
	Warn func(error)
	// Fail is as in fsm.Tiering.
	Fail func(error)
}

// New returns the argument for fsm.Machine.SetScratch, which several Machines may share. It is nil if the memory is unknown.
// New does not write to the disk.
func New(c Config) *fsm.Tiering {
	if c.Memory == 0 {
		return nil
	}
	percent := int64(hotPercent)
	if free, _, err := statfs.Space(c.Dir); err != nil || free < 2*c.Memory || tempfile.InMemory(c.Dir) {
		percent = tightPercent
	}
	store, d := coldstore.NewScratch(c.Dir), &disk{dir: c.Dir, warn: c.Warn}
	return &fsm.Tiering{
		NewFiles: func() fsm.ColdFiles { return files{store.NewFiles(), d} }, Budget: c.Memory / 100 * percent, Fail: c.Fail,
	}
}

// files refuses to fill the disk, and reports failures.
type files struct {
	fsm.ColdFiles
	disk *disk
}

func (f files) Append(values [][]byte, refs []fsm.ColdRef) error {
	size := 0
	for _, v := range values {
		size += len(v)
	}
	err := f.disk.admit(int64(size))
	if err == nil {
		err = f.ColdFiles.Append(values, refs)
	}
	if err != nil {
		f.disk.warned.Do(func() {
			f.disk.warn(fmt.Errorf("cannot write scratch files in %s (%w), so the rest of the data must fit into memory; set TMPDIR to use another disk", f.disk.dir, err))
		})
	}
	return err
}

type disk struct {
	dir     string
	warn    func(error)
	warned  sync.Once
	allowed atomic.Int64 // the bytes that may be written before the next check
}

var (
	errFull     = errors.New("the disk is nearly full")
	errInMemory = errors.New("its file system is held in memory")
)

// admit returns an error unless size more bytes may be written.
func (d *disk) admit(size int64) error {
	if d.allowed.Add(-size) >= 0 {
		return nil
	}
	free, total, err := statfs.Space(d.dir)
	switch {
	case err != nil:
		return err
	case tempfile.InMemory(d.dir):
		return errInMemory
	case total > 0 && free-size < min(total/reserveDivisor, maxReserve):
		return errFull
	}
	d.allowed.Store(checkBytes)
	return nil
}
