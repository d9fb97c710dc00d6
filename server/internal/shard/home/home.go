// Package home connects a node of a sharded cluster to the state that the home group keeps for all groups: users,
// settings, functions, loaded scripts, search indexes and exactly-once sessions. It knows nothing of connections. See DESIGN.md.
package home

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/users"
)

const (
	// pollInterval is how often a leader asks for changes that it has missed.
	pollInterval = time.Second
	// retryInterval is the delay between attempts while a client or a new group waits.
	retryInterval = 100 * time.Millisecond
	// groupTimeout is how long a command waits for another group.
	groupTimeout = 5 * time.Second
	// workTimeout limits a whole change, and one round of background work.
	workTimeout = 3 * groupTimeout
)

// The topics that the home group answers.
var (
	topicRun      = api.NewTopic[Change, []byte]("common.run", api.GroupJSON{})
	topicRevision = api.NewTopic[confirmation, uint64]("common.revision", api.GroupJSON{})
	topicDiff     = api.NewTopic[global.Manifest, *global.Patch]("common.diff", api.GroupJSON{})
	topicLend     = api.NewTopic[[]replycache.Use, []replycache.Loan]("session.lend", api.GroupJSON{})
)

// The topics that the other groups answer.
var (
	topicSync   = api.NewTopic[syncRequest, none]("common.sync", api.GroupJSON{})
	topicBorrow = api.NewTopic[replycache.Use, bool]("session.borrow", api.GroupJSON{})
)

// Replica is this node as a member of its own group.
type Replica interface {
	ReadBarrier(context.Context) (now int64, err error)
	FollowerBarrier(context.Context) (now int64, err error)
}

// Config configures a Link.
type Config struct {
	Group   string // the name that the node is configured to bootstrap its group with, if any
	Groups  api.Groups
	Replica Replica
	Machine *fsm.Machine
	Users   *users.Users
	Log     *slog.Logger
	Leads   func() bool
	// Execute runs a forwarded command, and Submit runs a system command. Both return the reply, and work
	// only on the leader.
	Execute func(context.Context, api.Caller, [][]byte) ([]byte, error)
	Submit  func(args [][]byte) ([]byte, error)
	// OnPoll is called after each poll of the home group. Only the leaders of the other groups poll.
	OnPoll func(began time.Time, err error)
	// Settle waits until the node knows what the other members' configurations require of the default user.
	Settle func(context.Context) error
}

// Link is a node's access to the home group, which may be its own. It is safe for concurrent use.
type Link struct {
	Config
	recent       recentUsers
	silentSince  atomic.Pointer[time.Time] // see Silence
	pulled       time.Time                 // guarded by pulling; start of the last pull of the latest revision
	changed      chan struct{}             // signaled when the sharding state changes
	pulling      chan struct{}             // a lock, held from reading a manifest until its patch is applied
	borrowFailed atomic.Pointer[time.Time] // when the home group last failed to lend a session
	confirmed    sync.Map                  // in the home group: the last confirmation of each group, by name
}

// New returns a Link that answers requests. cfg.Groups may be nil if the cluster cannot be sharded.
func New(cfg Config) *Link {
	l := &Link{Config: cfg, changed: make(chan struct{}, 1), pulling: make(chan struct{}, 1)}
	if cfg.Groups == nil {
		return l
	}
	cfg.Machine.OnUsers(l.recordUsers)
	cfg.Machine.OnShards(func(_, _ *shard.State) {
		select {
		case l.changed <- struct{}{}:
		default:
		}
	})
	Handle(l, topicRun, l.handleRun)
	Handle(l, topicRevision, l.handleRevision)
	Handle(l, topicDiff, l.handleDiff)
	Handle(l, topicUsers, l.handleUsers)
	Handle(l, topicLend, l.handleLend)
	Handle(l, topicSync, l.handleSync)
	Handle(l, topicBorrow, l.handleBorrow)
	return l
}

// Sharded reports whether changes must go through Change.
func (l *Link) Sharded() bool { return l.state().Sharded() && l.Groups != nil }

// Run does the background work until ctx is done. In an unsharded cluster it only waits.
func (l *Link) Run(ctx context.Context) {
	for !l.enrolled() {
		select {
		case <-l.changed:
		case <-ctx.Done():
			return
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() { l.repeat(ctx, replycache.ReportInterval*time.Millisecond, l.reportSessions) })
	l.repeat(ctx, pollInterval, l.refresh)
	wg.Wait()
}

func (l *Link) repeat(ctx context.Context, interval time.Duration, work func(context.Context) error) {
	warn, succeeded := rate.Sometimes{Interval: time.Minute}, time.Now()
	for delay := time.Duration(0); sleep.For(ctx, delay); {
		if delay = interval; !l.enrolled() {
			continue
		}
		round, cancel := context.WithTimeout(ctx, workTimeout)
		err := work(round)
		if cancel(); err == nil {
			succeeded = time.Now()
			continue
		}
		if delay = pollInterval; time.Since(succeeded) > workTimeout && ctx.Err() == nil {
			warn.Do(func() {
				l.Log.Warn("cannot update users, settings, functions or sessions from the home group", "error", err)
			})
		}
	}
}

func (l *Link) state() *shard.State { return l.Machine.ShardsOrWaiting(l.Group) }

func (l *Link) enrolled() bool {
	s := l.state()
	return s.Sharded() && l.Groups != nil && s.Has(s.Self, l.Machine.ClusterID())
}

func (l *Link) checkEnrolled() error {
	if s := l.state(); s.Sharded() && !l.enrolled() {
		return api.Refusef("group %s is %s, and cannot run this command until RAFT.GROUP ADD has added it", s.Self, s.Status)
	}
	return nil
}

// commit logs a step in this node's group.
func (l *Link) commit(step global.Step) error {
	reply, err := l.Submit(step.Args())
	if err != nil {
		return err
	}
	return replyError(reply)
}

func replyError(reply []byte) error {
	v, err := resp.Parse(reply)
	if err != nil {
		return err
	}
	return v.Err()
}

type none struct{}

// CallIdempotent is like Groups.Call, but retries after any error, for up to groupTimeout.
func (l *Link) CallIdempotent(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	for {
		if response, err := l.Groups.Call(ctx, group, topic, request); err == nil || !sleep.For(ctx, retryInterval) {
			return response, err
		}
	}
}

// Handle makes serve answer a topic in a sharded cluster, within workTimeout.
func Handle[Q, A any](l *Link, topic api.Topic[Q, A], serve func(context.Context, Q) (A, error)) {
	api.HandleGroups(l.Groups, topic, func(ctx context.Context, request Q) (response A, err error) {
		if l.state() == nil {
			return response, errors.New("this cluster has no groups")
		}
		ctx, cancel := context.WithTimeout(ctx, workTimeout)
		defer cancel()
		return serve(ctx, request)
	})
}
