// Package rebuild copies a node's state to a file in its data directory, so that another
// node can read it part by part. It does not know how the parts are sent, or who may ask
// for them.
package rebuild

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm"
)

const (
	// Pattern matches the names of the files in the data directory.
	Pattern = "rebuild-*.tmp"
	// MaxPart is how many bytes can be read at once.
	MaxPart = 1 << 20
	// lasts is how long a copy is kept while nobody reads it.
	lasts = 5 * time.Minute
)

// Why there is no copy.
var (
	ErrGone   = errors.New("the copy of the state is gone")
	ErrNoRoom = errors.New("the disk has no room for it above the reserve")
)

// Config is what Open needs.
type Config struct {
	Node    string // this node's id
	Dir     *datadir.Dir
	Reserve int64                 // bytes that must stay free on the disk
	Free    func() (int64, error) // the disk's free bytes
	Log     *slog.Logger
	// Ctx ends with the node. Spawn runs a function that the node waits for before it closes
	// the Spools.
	Ctx   context.Context
	Spawn func(func())
}

// Spools has the copies, at most one for each node.
type Spools struct {
	cfg Config

	mu     sync.Mutex
	byNode map[string]*Spool // guarded by mu
	closed bool              // guarded by mu
}

// Spool is a copy for one node. It may not be complete yet.
type Spool struct {
	nonce   string
	reached atomic.Bool
	ready   chan struct{} // closed once offer and err are set
	offer   Offer
	err     error
	file    *os.File    // guarded by Spools.mu
	idle    *time.Timer // guarded by Spools.mu
}

// Open removes files that a crash left behind.
func Open(cfg Config) (*Spools, error) {
	found, err := filepath.Glob(cfg.Dir.File(Pattern))
	if err != nil {
		return nil, err
	}
	for _, path := range found {
		if err := os.Remove(path); err != nil {
			return nil, fmt.Errorf("data dir: %w", err)
		}
	}
	return &Spools{cfg: cfg, byNode: map[string]*Spool{}}, nil
}

// Room returns an error unless the disk has room for that many bytes above the reserve.
func (sp *Spools) Room(size int64) error {
	free, err := sp.cfg.Free()
	if err == nil && free < size+sp.cfg.Reserve {
		err = ErrNoRoom
	}
	return err
}

// Expect prepares a spool for a node: the state at the place in the log that an entry
// with this nonce marks. It replaces an older spool for the same node.
func (sp *Spools) Expect(node, nonce string) *Spool {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	if old := sp.byNode[node]; old != nil {
		sp.discard(old)
	}
	s := &Spool{nonce: nonce, ready: make(chan struct{})}
	sp.byNode[node] = s
	return s
}

// Reach is called at the place that a nonce marks. If a spool waits for it, the state is
// written to its file.
func (sp *Spools) Reach(nonce string, state func() *fsm.Snapshot) {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	if s := sp.find(nonce); s != nil && !s.reached.Swap(true) {
		taken := state()
		sp.cfg.Spawn(func() { sp.fill(s, taken) })
	}
}

// fill writes the state to the spool's file.
func (sp *Spools) fill(s *Spool, state *fsm.Snapshot) {
	name := strings.Replace(Pattern, "*", uuid.NewString(), 1)
	file, err := sp.cfg.Dir.Root().OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	sum := sha256.New()
	var size int64
	if err == nil {
		b := bufio.NewWriterSize(frugal{sp, file}, MaxPart)
		state.Once()
		if size, err = state.WriteTo(io.MultiWriter(b, sum)); err == nil {
			err = b.Flush()
		}
	}
	state.Release()
	sp.mu.Lock()
	defer sp.mu.Unlock()
	s.file, s.err = file, err
	s.offer = Offer{From: sp.cfg.Node, Index: state.Position().Index, Size: size, Sum: hex.EncodeToString(sum.Sum(nil))}
	s.idle = time.AfterFunc(lasts, func() { sp.Drop(s.nonce) })
	close(s.ready)
	if sp.find(s.nonce) != s || sp.closed { // nobody needs it any more
		sp.discard(s)
	}
}

// frugal writes to a spool's file but never uses the reserve, because others write to the
// disk at the same time. It fails when the node stops.
type frugal struct {
	sp   *Spools
	file *os.File
}

func (f frugal) Write(b []byte) (int, error) {
	if err := f.sp.cfg.Ctx.Err(); err != nil {
		return 0, err
	}
	if err := f.sp.Room(int64(len(b))); err != nil {
		return 0, err
	}
	return f.file.Write(b)
}

// Reached reports whether the place of this spool in the log was reached.
func (s *Spool) Reached() bool { return s.reached.Load() }

// Await waits until the copy is complete, and describes it.
func (s *Spool) Await(ctx context.Context) (Offer, error) {
	select {
	case <-s.ready:
		return s.offer, s.err
	case <-ctx.Done():
		return Offer{}, ctx.Err()
	}
}

// Read returns a part of a copy.
func (sp *Spools) Read(nonce string, offset, size int64) ([]byte, error) {
	file := sp.open(nonce)
	if file == nil || offset < 0 || size < 0 || size > MaxPart {
		return nil, ErrGone
	}
	part := make([]byte, size)
	if _, err := file.ReadAt(part, offset); err != nil {
		return nil, err
	}
	return part, nil
}

// open returns the file of a spool that somebody reads, or nil if there is none.
func (sp *Spools) open(nonce string) *os.File {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	s := sp.find(nonce)
	if s == nil || s.file == nil || s.err != nil {
		return nil
	}
	s.idle.Reset(lasts)
	return s.file
}

// find returns the spool with that nonce. The caller holds mu.
func (sp *Spools) find(nonce string) *Spool {
	for _, s := range sp.byNode {
		if s.nonce == nonce {
			return s
		}
	}
	return nil
}

// Drop removes a copy that nobody needs any more.
func (sp *Spools) Drop(nonce string) {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	for node, s := range sp.byNode {
		if s.nonce == nonce {
			delete(sp.byNode, node)
			sp.discard(s)
		}
	}
}

// discard removes a spool's file, if there is one. The caller holds mu.
func (sp *Spools) discard(s *Spool) {
	if s.idle != nil {
		s.idle.Stop()
	}
	if s.file == nil {
		return
	}
	s.file.Close()
	if err := sp.cfg.Dir.Root().Remove(filepath.Base(s.file.Name())); err != nil {
		sp.cfg.Log.Warn("a file of a rebuild was not removed", "file", s.file.Name(), "error", err)
	}
	s.file = nil
}

// Close removes all copies.
func (sp *Spools) Close() {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	sp.closed = true
	for _, s := range sp.byNode {
		sp.discard(s)
	}
	clear(sp.byNode)
}
