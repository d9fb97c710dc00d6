// Package spool writes a copy of a node's state to a file in its data directory, so that another node can fetch it in
// parts, and receives such copies. It does not know how the parts are sent or who may request them.
package spool

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/fsm"
)

const (
	// Pattern matches the names of spool files in the data directory.
	Pattern = "rebuild-*.tmp"
	// MaxPart is the size limit of one Read.
	MaxPart = 1 << 20
	// idleTimeout is how long an unread copy is kept.
	idleTimeout = 5 * time.Minute
)

// Errors returned when a copy of the state no longer exists or cannot be written.
var (
	ErrGone    = errors.New("the copy of the state is gone")
	ErrNoSpace = errors.New("the disk has no room for it above the reserve")
)

// Config holds the arguments of Open.
type Config struct {
	Node string // this node's ID
	Dir  *datadir.Dir
	// Free returns the bytes on the disk that a received copy may take, and Spare those for a copy for another node.
	Free, Spare func() (int64, error)
	Log         *slog.Logger
	// Encrypt encrypts the files with a key that exists only in memory, since no later process reads them.
	Encrypt bool
	// Ctx is canceled when the node stops. Spawn starts a goroutine that the node waits for before
	// calling Close.
	Ctx   context.Context
	Spawn func(func())
}

// Spools holds at most one copy per requesting node.
type Spools struct {
	cfg  Config
	keys *keyring.Keyring // nil for plaintext

	mu     sync.Mutex // guards the fields below
	byNode map[string]*Spool
	closed bool
}

// Spool is a copy of the state for one node. It may still be incomplete.
type Spool struct {
	nonce   string
	reached atomic.Bool
	ready   chan struct{} // closed once offer and err are set
	offer   Offer
	err     error
	file    *File       // guarded by Spools.mu
	idle    *time.Timer // guarded by Spools.mu
}

// Open returns an empty Spools, after removing any files left by a crash.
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
	sp := &Spools{cfg: cfg, byNode: map[string]*Spool{}}
	if cfg.Encrypt {
		sp.keys, err = keyring.Ephemeral()
	}
	return sp, err
}

// CheckSpace returns an error unless the disk can spare size bytes for a spool.
func (sp *Spools) CheckSpace(size int64) error { return checkSpace(sp.cfg.Spare, size) }

func checkSpace(available func() (int64, error), size int64) error {
	free, err := available()
	if err == nil && free < size {
		err = ErrNoSpace
	}
	return err
}

// Expect creates a spool for node, replacing any previous one. The spool is filled when the log
// entry marked with nonce is applied.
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

// Capture must be called when the entry marked with nonce is applied. If a spool expects that
// nonce, Capture starts writing the state to it.
func (sp *Spools) Capture(nonce string, state func() *fsm.Snapshot) {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	if s := sp.find(nonce); s != nil && !s.reached.Swap(true) {
		taken := state()
		sp.cfg.Spawn(func() { sp.fill(s, taken) })
	}
}

// fill writes state to the spool's file.
func (sp *Spools) fill(s *Spool, state *fsm.Snapshot) {
	sum := sha256.New()
	var size int64
	file, err := sp.write(func(w io.Writer) (err error) {
		state.SinglePass()
		size, err = state.WriteTo(io.MultiWriter(w, sum))
		return err
	})
	state.Release()
	sp.mu.Lock()
	defer sp.mu.Unlock()
	s.file, s.err = file, err
	s.offer = Offer{From: sp.cfg.Node, Index: state.Position().Index, Size: size, Sum: hex.EncodeToString(sum.Sum(nil))}
	s.idle = time.AfterFunc(idleTimeout, func() { sp.Drop(s.nonce) })
	close(s.ready)
	if sp.find(s.nonce) != s || sp.closed { // the spool was dropped or replaced while it was being written
		sp.discard(s)
	}
}

// Receive writes another node's state, the size bytes of r, to w, which stores it on this node's disk. It validates the
// state and returns its position. Like a spool, it fails rather than use the disk's reserve.
func (sp *Spools) Receive(w io.Writer, size int64, r io.Reader) (fsm.Position, error) {
	if err := checkSpace(sp.cfg.Free, size); err != nil {
		return fsm.Position{}, fmt.Errorf("the state takes %d MiB: %w", size>>20, err)
	}
	b := bufio.NewWriterSize(checkedWriter{sp.cfg.Ctx, sp.cfg.Free, w}, MaxPart)
	at, err := fsm.ValidateSnapshot(io.TeeReader(r, b))
	return at, cmp.Or(b.Flush(), err) // a failed write also ends the validation
}

// Reached reports whether the spool's log entry has been applied.
func (s *Spool) Reached() bool { return s.reached.Load() }

// Await blocks until the copy is complete and returns its Offer.
func (s *Spool) Await(ctx context.Context) (Offer, error) {
	select {
	case <-s.ready:
		return s.offer, s.err
	case <-ctx.Done():
		return Offer{}, ctx.Err()
	}
}

// Read returns size bytes at offset of the copy identified by nonce.
func (sp *Spools) Read(nonce string, offset, size int64) ([]byte, error) {
	file := sp.open(nonce)
	if file == nil || offset < 0 || size < 0 || size > MaxPart {
		return nil, ErrGone
	}
	part := make([]byte, size)
	if n, err := file.ReadAt(part, offset); n < len(part) { // the last part may come with io.EOF
		return nil, err
	}
	return part, nil
}

// open returns the file of a complete spool, or nil, and resets its idle timer.
func (sp *Spools) open(nonce string) *File {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	s := sp.find(nonce)
	if s == nil || s.file == nil || s.err != nil {
		return nil
	}
	s.idle.Reset(idleTimeout)
	return s.file
}

// find returns the spool for nonce, or nil. sp.mu must be held.
func (sp *Spools) find(nonce string) *Spool {
	for _, s := range sp.byNode {
		if s.nonce == nonce {
			return s
		}
	}
	return nil
}

// Drop deletes the copy identified by nonce.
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

// DropFor deletes the copy for node, if any.
func (sp *Spools) DropFor(node string) {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	if s := sp.byNode[node]; s != nil {
		delete(sp.byNode, node)
		sp.discard(s)
	}
}

// discard deletes the spool's file, if any. sp.mu must be held.
func (sp *Spools) discard(s *Spool) {
	if s.idle != nil {
		s.idle.Stop()
	}
	if s.file != nil {
		sp.Remove(s.file)
		s.file = nil
	}
}

// Close deletes all copies.
func (sp *Spools) Close() {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	sp.closed = true
	for _, s := range sp.byNode {
		sp.discard(s)
	}
	clear(sp.byNode)
}
