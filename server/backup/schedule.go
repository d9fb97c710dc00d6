package backup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/backup/agefile"
	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/server/observe/events"
)

const (
	// maxJitter caps the base delay between polls of the store. The actual delay is randomized so
	// that nodes do not start a backup simultaneously.
	maxJitter = time.Second
	// maxBackoff caps the delay between retries.
	maxBackoff = time.Minute
	// maxUnfinishedAge is the age at which an unfinished file is removed even if its node is alive.
	maxUnfinishedAge = 24 * time.Hour
	// nameTimeLayout formats the timestamp in file names.
	nameTimeLayout = "20060102T150405Z"
)

// Schedule ensures that a store receives one backup per period. Nodes coordinate only through the
// store's contents; see DESIGN.md. The exported fields must not change after Run is called.
type Schedule struct {
	Source *Source
	Store  store.Store   // the Schedule adds encryption with Source.Keys
	Every  time.Duration // the period, in whole seconds
	Keep   int           // backups to retain; 0 keeps all
	// KeepFor is how long backups are protected from much smaller successors; 0 means forever.
	KeepFor time.Duration
	NodeID  string
	// Members returns the members and their liveness.
	Members func() []api.MemberStatus
	// Wall returns the cluster's wall-clock time.
	Wall   func() time.Time
	Log    *slog.Logger
	Events *events.Timeline // may be nil
	// Credentials, if set, returns the state of Store's credentials.
	Credentials func() store.CredentialStatus

	mu     sync.Mutex
	status Status // guarded by mu
}

// Status is the state of a Schedule.
type Status struct {
	// Last is the start time, in Unix seconds, of the newest backup seen in the store, or 0.
	Last     int64
	Running  bool
	Failing  bool  // the last attempt failed
	Failures int64 // since the process started

	Credentials store.CredentialStatus
}

// Status returns the current state. It is safe for concurrent use.
func (s *Schedule) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.status
	if s.Credentials != nil {
		st.Credentials = s.Credentials()
	}
	return st
}

func (s *Schedule) updateStatus(change func(*Status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.status)
}

// Run takes backups until ctx is done.
func (s *Schedule) Run(ctx context.Context) {
	var done time.Time // the latest period known to have a backup
	for backoff := time.Duration(0); sleep.For(ctx, backoff+s.jitter()); {
		now := s.Wall()
		if now.Truncate(s.Every).Equal(done) || s.Source.Machine.ClusterID() == "" {
			continue
		}
		if !s.Source.Machine.Shards().IsHome() { // the home group's backups include this group
			_, _ = s.list(ctx) // only to update Status.Last
			backoff = min(s.Every/10, maxBackoff)
			continue
		}
		exists, err := s.backUpIfDue(ctx, now)
		if ctx.Err() != nil {
			return
		}
		if exists {
			done = now.Truncate(s.Every)
		}
		if err == nil {
			backoff = 0
			s.updateStatus(func(st *Status) { st.Failing = st.Failing && !exists })
			continue
		}
		backoff = min(2*backoff+s.jitter(), s.Every/2, maxBackoff)
		s.updateStatus(func(st *Status) { st.Failing, st.Failures = true, st.Failures+1 })
		if exists {
			s.Log.Error("cannot remove old backups; will retry after the next backup", "error", err)
		} else {
			s.Log.Error("scheduled backup failed; will retry", "error", err)
			s.Events.Add(events.Event{Kind: events.Backup, Text: "scheduled backup failed: " + err.Error()})
		}
	}
}

// jitter returns the delay before the next poll. The leader waits longer so that followers go
// first.
func (s *Schedule) jitter() time.Duration {
	step := min(s.Every/10, maxJitter)
	if slices.ContainsFunc(s.Members(), func(m api.MemberStatus) bool { return m.ID == s.NodeID && m.Role == api.Leader }) {
		return 2*step + rand.N(step)
	}
	return step/2 + rand.N(step/2)
}

// backUpIfDue takes this period's backup unless another node has taken or started it. exists
// reports whether the store now holds the backup.
func (s *Schedule) backUpIfDue(ctx context.Context, now time.Time) (exists bool, err error) {
	files, err := s.list(ctx)
	if err != nil {
		return false, err
	}
	s.removeAbandoned(ctx, files, now)
	if exists, started := s.periodState(files, now); exists || started {
		return exists, nil
	}
	if err := s.checkPlaintext(ctx, files); err != nil {
		return false, err
	}
	name := fmt.Sprintf("%s%s-%s.rdb", s.prefix(), now.UTC().Format(nameTimeLayout), s.NodeID)
	out, err := agefile.NewStore(s.Store, s.Source.Keys).Create(ctx, name, s.sizeHint())
	if err != nil {
		return false, err
	}
	defer out.Abort()
	// If two nodes start simultaneously, at least one now sees the other's file.
	if files, err = s.list(ctx); err != nil {
		return false, err
	}
	if exists, started := s.periodState(files, now); exists || started {
		return exists, nil
	}
	s.updateStatus(func(st *Status) { st.Running = true })
	defer s.updateStatus(func(st *Status) { st.Running = false })
	if err := s.Source.acquireBackground(ctx); err != nil {
		return false, err
	}
	err = s.Source.save(ctx, out, Options{}, s.Log.With("file", s.Store.Location(name)))
	if <-s.Source.background; err != nil {
		return false, err
	}
	s.updateStatus(func(st *Status) { st.Last = now.Unix() })
	s.Events.Add(events.Event{Kind: events.Backup, Text: "backup written to " + s.Store.Location(name)})
	return true, s.prune(ctx, name)
}

// checkPlaintext keeps a node without a key from following an encrypted backup with a plaintext one. It
// ignores a failure to read, because backups need no permission to read files.
func (s *Schedule) checkPlaintext(ctx context.Context, files []file) error {
	newest := slices.IndexFunc(files, func(f file) bool { return f.finished })
	if s.Source.Keys != nil || newest < 0 {
		return nil
	}
	if err := agefile.CheckKey(ctx, agefile.NewStore(s.Store, nil), files[newest].name); agefile.IsMissingKey(err) {
		return fmt.Errorf("this node does not add a plaintext backup to %w; start it with --encryption-key-file, or choose another --backup-to", err)
	}
	return nil
}

// sizeHint estimates the size of a backup. The sizes of other groups are unknown, so it errs on the high side.
func (s *Schedule) sizeHint() int64 {
	const minTotal = 128 << 30
	size := s.Source.Machine.Bytes()
	if state := s.Source.Machine.Shards(); state.Sharded() {
		return max(size*int64(len(state.Groups)), minTotal)
	}
	return size
}

// file is a parsed backup file name.
type file struct {
	name, node string
	start      time.Time
	finished   bool
}

func (s *Schedule) prefix() string {
	id := s.Source.Machine.ClusterID()
	if state := s.Source.Machine.Shards(); !state.IsHome() {
		home, _ := state.Group(shard.Home)
		id = home.ID
	}
	return "raftkv-" + id + "-"
}

// nameSuffix matches the timestamp and node ID that follow the prefix.
var nameSuffix = regexp.MustCompile(`^(\d{8}T\d{6}Z)-([A-Za-z0-9._-]+)\.rdb(` + regexp.QuoteMeta(store.Unfinished) + `)?$`)

// list returns this cluster's scheduled backups, newest first.
func (s *Schedule) list(ctx context.Context) (files []file, err error) {
	prefix := s.prefix()
	names, err := s.Store.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if m := nameSuffix.FindStringSubmatch(strings.TrimPrefix(name, prefix)); m != nil {
			if start, err := time.Parse(nameTimeLayout, m[1]); err == nil {
				files = append(files, file{name, m[2], start, m[3] == ""})
			}
		}
	}
	slices.SortFunc(files, func(a, b file) int { return cmp.Compare(b.name, a.name) })
	// Ignore files dated in the future: a wrong clock must not hide that backups have stopped.
	soon := s.Wall().Add(maxBackoff)
	last := int64(0)
	if i := slices.IndexFunc(files, func(f file) bool { return f.finished && f.start.Before(soon) }); i >= 0 {
		last = files[i].start.Unix()
	}
	s.updateStatus(func(st *Status) { st.Last = last })
	return files, nil
}

// periodState reports whether this period has a finished backup, and whether another live node has
// started one.
func (s *Schedule) periodState(files []file, now time.Time) (exists, started bool) {
	for _, f := range files {
		if f.start.Truncate(s.Every).Equal(now.Truncate(s.Every)) {
			exists = exists || f.finished
			started = started || !f.finished && f.node != s.NodeID && s.alive(f.node)
		}
	}
	return exists, started
}

func (s *Schedule) alive(id string) bool {
	return slices.ContainsFunc(s.Members(), func(m api.MemberStatus) bool { return m.ID == id && m.Alive })
}

// removeAbandoned removes unfinished files that are no longer being written. A partitioned node
// sees its peers as dead, so it must pass a read barrier before removing their files.
func (s *Schedule) removeAbandoned(ctx context.Context, files []file, now time.Time) {
	for _, f := range files {
		if f.finished {
			continue
		}
		if f.node != s.NodeID {
			if s.alive(f.node) && now.Sub(f.start) < maxUnfinishedAge {
				continue
			}
			if _, err := s.Source.Cluster.FollowerBarrier(ctx); err != nil || s.alive(f.node) && now.Sub(f.start) < maxUnfinishedAge {
				continue
			}
		}
		if err := s.Store.Remove(ctx, f.name); err != nil && ctx.Err() == nil {
			s.Log.Warn("cannot remove an unfinished backup", "error", err)
		}
	}
}
