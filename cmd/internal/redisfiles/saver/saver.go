// Package saver keeps Redis's files fresh on a node that has replaced Redis: on SAVE, by the save
// rules, and when the node stops. Package redisfiles replaces the files. The node's durability does
// not depend on either.
package saver

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/redisfiles"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/server/backup"
)

// DefaultRules is Redis's default for save.
const DefaultRules = "3600 1 300 100 60 10000"

// retryDelay is the time between attempts after a failure, as in Redis.
const retryDelay = 5 * time.Second

// Config holds what a Saver needs.
type Config struct {
	Files  *redisfiles.Set // claimed; only the Saver may use it
	Source *backup.Source
	Rules  func() string // the value of save
	Target func() string // the value of export-target, or "" for auto
	Writes func() int64  // counts the writes that the node has applied
	// AsValkey is set if the node was started as valkey-server. It decides where the files do not.
	AsValkey bool
	// LoadsSearch is set if the configuration shows that the replaced server had Redis's search module.
	LoadsSearch bool
	// Await waits for at most d, or until ctx is done.
	Await func(ctx context.Context, d time.Duration)
	Log   *slog.Logger
}

// Saver writes the files. It is safe for concurrent use.
type Saver struct {
	Config
	skipDump atomic.Bool

	saving   sync.Mutex // held during a save
	index    uint64     // guarded by saving; the log index that all files have, or 0
	target   string     // guarded by saving; Target as of the last save
	indexes  []string   // guarded by saving; what reportIndexes has last logged
	warned   bool       // guarded by saving; see take
	orphaned bool       // guarded by saving; see reportOrphan

	mu      sync.Mutex
	status  backup.FileStatus // guarded by mu; without Changes and Writing
	began   time.Time         // guarded by mu; when the last attempt began
	running bool              // guarded by mu
	covered int64             // guarded by mu; Writes as of the last save
}

// New returns a Saver. As in Redis, the rules count from now.
func New(c Config) *Saver {
	return &Saver{Config: c, status: backup.FileStatus{Path: c.Files.Dump(), Saved: time.Now(), Took: -1}}
}

// Run saves by the rules until ctx is done. If atOnce is set, the first save does not wait for a rule.
func (s *Saver) Run(ctx context.Context, atOnce bool) {
	for ; ctx.Err() == nil; s.Await(ctx, time.Second) {
		s.reportOrphan()
		st := s.Status()
		s.mu.Lock()
		backoff := st.Failed && time.Since(s.began) < retryDelay
		s.mu.Unlock()
		if backoff || !(atOnce && st.Saves == 0 || isDue(s.Rules(), time.Since(st.Saved), st.Changes)) {
			continue
		}
		if _, err := s.Source.Cluster.FollowerBarrier(ctx); err != nil { // the node may still be replaying its log
			continue
		}
		if err := s.Save(ctx); err != nil && ctx.Err() == nil && !st.Failed {
			s.Log.Error("cannot save; no write is lost, and the node keeps trying", "file", st.Path, "error", err)
		}
	}
}

// reportOrphan logs once that the replaced server is still running. It skips the check during a save.
func (s *Saver) reportOrphan() {
	if !s.saving.TryLock() {
		return
	}
	defer s.saving.Unlock()
	if path := s.Files.Orphan(); path != "" && !s.orphaned {
		s.orphaned = true
		s.Log.Error("another server has written to Redis's original AOF since this node took over, and the node lacks those writes: stop that server", "file", path)
	}
}

// isDue reports whether any of the rules, which are pairs of seconds and changes, is met.
func isDue(rules string, age time.Duration, changes int64) bool {
	for words := strings.Fields(rules); len(words) >= 2; words = words[2:] {
		seconds, _ := strconv.ParseInt(words[0], 10, 64) // validated by package settings
		minChanges, _ := strconv.ParseInt(words[1], 10, 64)
		if int64(age/time.Second) >= seconds && changes >= minChanges {
			return true
		}
	}
	return false
}

// Save writes the files with every write acknowledged before the call.
func (s *Saver) Save(ctx context.Context) error {
	s.saving.Lock()
	defer s.saving.Unlock()
	return s.save(ctx, backup.Options{}, false)
}

// RemovePeersFirst is the advice for a node that stops while it has peers.
const RemovePeersFirst = "to go back to Redis, first remove the other nodes with RAFT.LEAVE or raftkv members remove"

// SkipDumpOnStop makes Finish leave the RDB file as it is.
func (s *Saver) SkipDumpOnStop() { s.skipDump.Store(true) }

// Finish writes the files for the last time. The node must have stopped after it passed a read barrier
// and acknowledged its last write. Only a node that is alone knows that no write follows.
func (s *Saver) Finish(alone bool) error {
	s.saving.Lock()
	defer s.saving.Unlock()
	skipDump := s.skipDump.Load()
	if s.index != s.Source.Machine.Applied().Index || s.target != s.Target() || !s.Files.Intact() {
		if skipDump && !s.Files.AppendOnly {
			s.Log.Warn("stopping without a save: Redis would not load the latest writes", "file", s.Files.Dump())
			return nil
		}
		s.Files.Reserve = nil // the log has stopped growing
		if err := s.save(context.Background(), backup.Options{Stopped: true}, skipDump); err != nil {
			return err
		}
	}
	if !alone {
		s.Log.Warn("Redis's files are not marked as current, because other nodes may accept more writes; "+RemovePeersFirst, "dir", s.Files.Dir)
		return nil
	}
	return s.Files.Release()
}

// Status describes the saves so far.
func (s *Saver) Status() backup.FileStatus {
	writes := s.Writes()
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.status
	if st.Changes, st.Writing = max(0, writes-s.covered), -1; s.running {
		st.Writing = time.Since(s.began)
	}
	return st
}

// save writes the files and updates the status. s.saving must be held.
func (s *Saver) save(ctx context.Context, o backup.Options, skipDump bool) error {
	began, writes := time.Now(), s.Writes()
	s.mu.Lock()
	s.began, s.running = began, true
	s.mu.Unlock()
	var summary backup.Summary
	err := s.Files.Replace(ctx, skipDump, func(w io.Writer) error {
		b, err := s.take(ctx, o)
		if err != nil {
			return err
		}
		defer b.Release()
		summary = b.Summary
		return b.Copy(ctx, w)
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index, s.running, s.status.Failed, s.status.Took = 0, false, err != nil, time.Since(began)
	if err != nil {
		return err
	}
	s.index, s.covered, s.status.Saved = summary.Index, writes, time.Now()
	s.status.Saves++
	s.Log.Info("saved Redis's files", "dir", s.Files.Dir, "index", summary.Index, "keys", summary.Keys, "took", s.status.Took.Round(time.Millisecond))
	return nil
}

// take returns a backup for the server that the data came from. If that server cannot hold all of the
// data, the backup is for a newer one: a server that refuses the file loses nothing.
func (s *Saver) take(ctx context.Context, o backup.Options) (*backup.Backup, error) {
	o.Users = !s.Files.IsPublic() // they include password hashes
	s.target = s.Target()
	targets := targetsFor(s.target, s.Files.Server(), s.AsValkey)
	unknown := s.target == "" && s.Files.Server() == "" && !s.AsValkey
	for i, target := range targets {
		o.For = target.WithModules().WithSearch(s.searchRelease(targets[0])) // any release may have loaded them
		b, err := s.Source.TakeOwn(ctx, o)
		if rdbfile.IsRefusal(err) || err == nil && b.RefStreams > 0 && !target.HoldsStreamRefs() {
			if err == nil {
				b.Release()
			}
			continue
		}
		if err == nil {
			s.reportIndexes(b)
		}
		switch {
		case err != nil || s.warned:
		case i > 0:
			s.warned = true
			s.Log.Warn("the data uses a newer feature, so Redis's files need a newer server; export-target chooses between Redis and Valkey", "than", targets[0].String())
		case b.ModuleKeys > 0:
			s.warned = true
			s.Log.Warn("Redis's files contain JSON documents, time series or probabilistic types, so a server needs these modules to load them", "keys", b.ModuleKeys)
		case unknown && b.TimedHashes+b.RefStreams > 0:
			s.warned = true
			s.Log.Warn("Redis's files have a format that only a recent Redis reads, because the data uses a newer feature and the server that they are for is unknown; for Valkey, set export-target to valkey-9")
		}
		return b, err
	}
	return nil, errors.New("no RDB version can hold the data")
}
