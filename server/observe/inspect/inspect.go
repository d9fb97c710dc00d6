// Package inspect gathers what operators need to see from all members: their reports for package
// diagnosis, their recent history, events, slow requests and hottest keys. It uses direct queries,
// so it works without a leader. See DESIGN.md.
package inspect

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/observe/slowlog"
	"github.com/raftkv/raftkv/server/observe/topkeys"
)

// The queries between members.
var (
	topicReport  = api.NewTopic[reportRequest, reportResponse]("inspect.report", api.JSON{})
	topicHistory = api.NewTopic[int64, []Sample]("inspect.history", api.JSON{})
	topicHotKeys = api.NewTopic[struct{}, topkeys.HotKeys]("inspect.hotkeys", api.JSON{})
	topicEvents  = api.NewTopic[struct{}, []events.Event]("inspect.events", api.JSON{})
	topicSlow    = api.NewTopic[struct{}, SlowReport]("inspect.slow", api.JSON{})
)

// The calls between groups.
var (
	topicArchive = api.NewTopic[api.Empty, diagnosis.ArchiveCheck]("inspect.archive", api.GroupJSON{})
	topicHealth  = api.NewTopic[api.Empty, diagnosis.GroupHealth]("inspect.health", api.GroupJSON{})
)

// maxReportAge is how much earlier than a request its diagnosis may have started. It bounds the
// rate of diagnoses, however many clients ask.
const maxReportAge = 250 * time.Millisecond

// Cluster is this node's view of the cluster.
type Cluster interface {
	// Status polls the other members until ctx is done.
	Status(ctx context.Context) api.Status
	Local() api.Local
	Leader() (m system.Member, self, ok bool)
}

// Config holds an Inspector's data sources. The callbacks must not block for long, even while the
// state machine is stuck.
type Config struct {
	NodeID  string
	Cluster Cluster
	Queries api.Queries
	Hot     *topkeys.Hot
	Slowlog *slowlog.Log
	Events  *events.Timeline // may be nil
	// Sharding describes this node's own group. Groups is used only if the result names a group.
	Sharding func() diagnosis.Sharding
	Groups   api.Groups
	// Archive, if set, returns what is known to be wrong with the archive.
	Archive func() diagnosis.ArchiveCheck
	// Counters returns the node's cumulative counters and its gauges.
	Counters func() Counters
	// Describe fills in the parts of the node's report that come from neither Cluster nor Counters.
	Describe func(*diagnosis.Node)
	// Await waits for at most d, or until ctx is done.
	Await func(ctx context.Context, d time.Duration)
	Log   *slog.Logger
}

// An Inspector answers other members' queries, and asks them in turn. It is safe for concurrent use.
type Inspector struct {
	cfg     Config
	history history

	group, cluster reportCache // for DiagnoseGroup and Diagnose
}

// reportCache lets concurrent requests share a diagnosis.
type reportCache struct {
	mu     sync.Mutex       // held during a diagnosis
	latest diagnosis.Report // guarded by mu
}

func (c *reportCache) get(gather func() diagnosis.Cluster) diagnosis.Report {
	oldest := time.Now().Add(-maxReportAge)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest.Time.Before(oldest) {
		c.latest = diagnosis.Diagnose(gather())
	}
	return c.latest
}

// New returns an Inspector and registers its query handlers.
func New(cfg Config) *Inspector {
	in := &Inspector{cfg: cfg}
	api.Handle(cfg.Queries, topicReport, in.handleReport)
	api.Handle(cfg.Queries, topicHistory, func(_ context.Context, since int64) ([]Sample, error) { return in.history.since(since), nil })
	api.Handle(cfg.Queries, topicHotKeys, func(context.Context, struct{}) (topkeys.HotKeys, error) { return cfg.Hot.Top(time.Now()), nil })
	api.Handle(cfg.Queries, topicEvents, func(context.Context, struct{}) ([]events.Event, error) { return latestEvents(cfg.Events.List()), nil })
	api.Handle(cfg.Queries, topicSlow, in.handleSlow)
	if cfg.Groups != nil && cfg.Archive != nil {
		api.HandleGroups(cfg.Groups, topicHealth, in.handleHealth)
		api.HandleGroups(cfg.Groups, topicArchive, func(context.Context, api.Empty) (diagnosis.ArchiveCheck, error) { return cfg.Archive(), nil })
	}
	return in
}

// Run records the node's history and logs the cluster's findings, until ctx is done.
func (in *Inspector) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { in.logFindings(ctx) })
	for ; ctx.Err() == nil; in.cfg.Await(ctx, SampleInterval) {
		in.history.record(time.Now(), in.cfg.Counters(), in.cfg.Cluster.Local().Timings.Fsync.Histogram)
	}
	wg.Wait()
}

// Diagnose gathers the members' reports and judges the cluster. It takes about a second if a member
// does not respond, and two during a partition. The caller must not modify the result.
func (in *Inspector) Diagnose() diagnosis.Report {
	if in.cfg.Sharding().Group == "" {
		return in.DiagnoseGroup()
	}
	return in.cluster.get(in.gatherGroups)
}

// DiagnoseGroup is like Diagnose, but neither contacts nor judges the other groups of a sharded cluster.
func (in *Inspector) DiagnoseGroup() diagnosis.Report { return in.group.get(in.gather) }

// History returns each responsive member's samples after the given Unix time in milliseconds.
func (in *Inspector) History(ctx context.Context, since int64) map[string][]Sample {
	return askLive(ctx, in, topicHistory, since)
}

// HotKeys returns the most accessed keys across all responsive members.
func (in *Inspector) HotKeys(ctx context.Context) topkeys.HotKeys {
	var lists []topkeys.HotKeys
	for _, list := range askLive(ctx, in, topicHotKeys, struct{}{}) {
		lists = append(lists, list)
	}
	return topkeys.Merge(lists)
}

// askLive is AskLive with the probe timeout.
func askLive[Q, A any](ctx context.Context, in *Inspector, topic api.Topic[Q, A], request Q) map[string]A {
	ctx, cancel := context.WithTimeout(ctx, in.probeTimeout())
	defer cancel()
	return AskLive(ctx, in.cfg.Queries, topic, request)
}

// AskLive sends a query to the members that are not known to be down. It returns the answers that
// arrive before ctx is done, by node ID.
func AskLive[Q, A any](ctx context.Context, q api.Queries, topic api.Topic[Q, A], request Q) map[string]A {
	replies, _ := api.AskLive(ctx, q, topic, request) // requests are plain structs and numbers
	results := map[string]A{}
	for _, r := range replies {
		if r.Err == nil {
			results[r.Node] = r.Value
		}
	}
	return results
}
