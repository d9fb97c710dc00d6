package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/backup/store"
)

const (
	// longestTurn is the longest time that a node waits, at random, so that the nodes do not all
	// begin at once. It is also how often a node looks at its clock.
	longestTurn = time.Second
	// longestPause is the longest time between two tries after failures.
	longestPause = time.Minute
	// abandoned is the age at which an unfinished file is removed although its node lives.
	abandoned = 24 * time.Hour
	// timeInName is the form of the time in a file's name.
	timeInName = "20060102T150405Z"
)

// Schedule makes sure that a store gets a backup in each period. Every node that has one looks at
// the store itself, and keeps no memory; DESIGN.md says why. The exported fields must not change
// once it runs.
type Schedule struct {
	Source *Source
	Store  store.Store
	Every  time.Duration // the period, in whole seconds
	Keep   int           // how many files stay; 0: all
	NodeID string
	// Members returns all members, and whether they are alive.
	Members func() []api.MemberStatus
	// Wall is the cluster's time.
	Wall func() time.Time
	Log  *slog.Logger

	mu     sync.Mutex
	status Status // guarded by mu
}

// Status is how a Schedule fares.
type Status struct {
	// Last is when the newest backup began that this node has seen in the store, in Unix seconds;
	// 0 if there is none.
	Last     int64
	Running  bool
	Failing  bool  // the last try has failed
	Failures int64 // since the start
}

// Status returns how the Schedule fares. Any goroutine may ask.
func (s *Schedule) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

func (s *Schedule) note(change func(*Status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.status)
}

// Run makes backups until ctx ends.
func (s *Schedule) Run(ctx context.Context) {
	var done time.Time // the last period that is known to have its backup
	for pause := time.Duration(0); sleep(ctx, pause+s.turn()); {
		now := s.Wall()
		if now.Truncate(s.Every).Equal(done) || s.Source.Machine.ClusterID() == "" {
			continue
		}
		has, err := s.try(ctx, now)
		if ctx.Err() != nil {
			return
		}
		if has {
			done = now.Truncate(s.Every)
		}
		if err == nil {
			pause = 0
			s.note(func(st *Status) { st.Failing = st.Failing && !has })
			continue
		}
		pause = min(2*pause+s.turn(), s.Every/2, longestPause)
		s.note(func(st *Status) { st.Failing, st.Failures = true, st.Failures+1 })
		if has {
			s.Log.Error("old backups were not removed; the next backup tries again", "error", err)
		} else {
			s.Log.Error("a scheduled backup failed; it is tried again", "error", err)
		}
	}
}

// turn is how long this node waits before it looks. A leader lets the others go first.
func (s *Schedule) turn() time.Duration {
	step := min(s.Every/10, longestTurn)
	if slices.ContainsFunc(s.Members(), func(m api.MemberStatus) bool { return m.ID == s.NodeID && m.Role == api.Leader }) {
		return 2*step + rand.N(step)
	}
	return step/2 + rand.N(step/2)
}

func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// try makes the backup of this period, unless another node has made it or is making it. has says
// whether it is in the store now.
func (s *Schedule) try(ctx context.Context, now time.Time) (has bool, err error) {
	files, err := s.list(ctx)
	if err != nil {
		return false, err
	}
	s.tidy(ctx, files, now)
	if has, begun := s.others(files, now); has || begun {
		return has, nil
	}
	name := fmt.Sprintf("%s%s-%s.rdb", s.prefix(), now.UTC().Format(timeInName), s.NodeID)
	out, err := s.Store.Create(ctx, name, s.Source.Machine.Bytes())
	if err != nil {
		return false, err
	}
	defer out.Abort()
	// Of two nodes that begin at once, at least one sees the other's file now.
	if files, err = s.list(ctx); err != nil {
		return false, err
	}
	if has, begun := s.others(files, now); has || begun {
		return has, nil
	}
	s.note(func(st *Status) { st.Running = true })
	defer s.note(func(st *Status) { st.Running = false })
	if err := s.Source.save(ctx, out, Options{}, s.Log.With("file", s.Store.Where(name))); err != nil {
		return false, err
	}
	s.note(func(st *Status) { st.Last = now.Unix() })
	return true, s.prune(ctx, name)
}

// file is a backup of this cluster in the store.
type file struct {
	name, node string
	began      time.Time
	finished   bool
}

func (s *Schedule) prefix() string { return "raftkv-" + s.Source.Machine.ClusterID() + "-" }

// afterPrefix is the rest of a file's name: time and node.
var afterPrefix = regexp.MustCompile(`^(\d{8}T\d{6}Z)-([A-Za-z0-9._-]+)\.rdb(` + regexp.QuoteMeta(store.Unfinished) + `)?$`)

// list returns the files that a Schedule of this cluster has named, the newest first.
func (s *Schedule) list(ctx context.Context) (files []file, err error) {
	prefix := s.prefix()
	names, err := s.Store.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if m := afterPrefix.FindStringSubmatch(strings.TrimPrefix(name, prefix)); m != nil {
			if began, err := time.Parse(timeInName, m[1]); err == nil {
				files = append(files, file{name, m[2], began, m[3] == ""})
			}
		}
	}
	slices.SortFunc(files, func(a, b file) int { return cmp.Compare(b.name, a.name) })
	// A wrong clock may have named a file. It must not hide that backups have stopped.
	soon := s.Wall().Add(longestPause)
	last := int64(0)
	if i := slices.IndexFunc(files, func(f file) bool { return f.finished && f.began.Before(soon) }); i >= 0 {
		last = files[i].began.Unix()
	}
	s.note(func(st *Status) { st.Last = last })
	return files, nil
}

// others says whether this period has a backup, and whether another node that lives has begun one.
func (s *Schedule) others(files []file, now time.Time) (has, begun bool) {
	for _, f := range files {
		if f.began.Truncate(s.Every).Equal(now.Truncate(s.Every)) {
			has = has || f.finished
			begun = begun || !f.finished && f.node != s.NodeID && s.alive(f.node)
		}
	}
	return has, begun
}

func (s *Schedule) alive(id string) bool {
	return slices.ContainsFunc(s.Members(), func(m api.MemberStatus) bool { return m.ID == id && m.Alive })
}

// tidy removes the unfinished files that nobody writes any more. A node that is cut off takes the
// others for dead, so it must prove that it is not before it removes theirs.
func (s *Schedule) tidy(ctx context.Context, files []file, now time.Time) {
	for _, f := range files {
		if f.finished {
			continue
		}
		if f.node != s.NodeID {
			if s.alive(f.node) && now.Sub(f.began) < abandoned {
				continue
			}
			if _, err := s.Source.Cluster.FollowerBarrier(ctx); err != nil || s.alive(f.node) && now.Sub(f.began) < abandoned {
				continue
			}
		}
		if err := s.Store.Remove(ctx, f.name); err != nil && ctx.Err() == nil {
			s.Log.Warn("an unfinished backup was not removed", "error", err)
		}
	}
}

// prune removes the oldest backups. Those named later than the one just made stay, and do not count:
// two nodes must not remove each other's, and files of a wrong clock must not crowd out the others.
func (s *Schedule) prune(ctx context.Context, made string) error {
	if s.Keep == 0 {
		return nil
	}
	files, err := s.list(ctx)
	files = slices.DeleteFunc(files, func(f file) bool { return !f.finished || f.name >= made })
	for _, f := range files[min(len(files), s.Keep-1):] {
		err = errors.Join(err, s.Store.Remove(ctx, f.name))
	}
	return err
}
