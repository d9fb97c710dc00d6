package clusterwide

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/tracking"
	"github.com/raftkv/raftkv/server/observe/stats"
)

// infoTimeout replaces queryTimeout for INFO, which many clients send whenever they connect.
const infoTimeout = 250 * time.Millisecond

// Connections holds the figures of INFO clients.
type Connections struct {
	Connected, Limit                           int64
	Blocked, Timed, Tracking, PubSub, Watching int
	MaxInput, MaxOutput                        int // the largest buffers, in bytes
	BlockingKeys, DeletionKeys                 Distinct
}

var connectionsTopic = topic[bool, Connections]{"info.clients", func(s *Service, _ bool) Connections {
	sh := s.sh
	t := sh.Census.Totals()
	return Connections{
		Connected: int64(sh.Clients.Len()), Limit: sh.Settings.MaxClients.Load(),
		Blocked: t.Blocked, Timed: t.Timed, Tracking: sh.Tracking.Stats().Clients, PubSub: sh.PubSub.Clients(), Watching: t.Watching,
		MaxInput: t.MaxInput, MaxOutput: t.MaxOutput,
		BlockingKeys: distinct(t.Keys, func() []uint64 { return sh.Census.Keys(false) }),
		DeletionKeys: distinct(t.DeletionKeys, func() []uint64 { return sh.Census.Keys(true) }),
	}
}}

// Connections returns the totals of the members that answer in time.
func (v View) Connections() (sum Connections) {
	for _, n := range gatherForInfo(v, connectionsTopic).answers {
		sum.Connected += n.Connected
		sum.Limit += n.Limit
		sum.Blocked += n.Blocked
		sum.Timed += n.Timed
		sum.Tracking += n.Tracking
		sum.PubSub += n.PubSub
		sum.Watching += n.Watching
		sum.MaxInput, sum.MaxOutput = max(sum.MaxInput, n.MaxInput), max(sum.MaxOutput, n.MaxOutput)
		sum.BlockingKeys.add(n.BlockingKeys)
		sum.DeletionKeys.add(n.DeletionKeys)
	}
	return sum
}

// Activity holds the figures of INFO stats, errorstats and commandstats.
type Activity struct {
	// Counters. Expired and Evicted are not summed, because every node applies every entry.
	Counts             stats.Counts
	Denied             acl.Denials
	DeniedCertificates int64
	Errors             map[string]int64 // by error code
	Commands           map[string]Usage // by command name
	// Current values.
	OpsRate, InRate, OutRate   float64 // per second
	Channels, Patterns, Shards Distinct
	Tracking                   tracking.Stats

	// Stuck is set if the node could not read the state machine's counters.
	Stuck bool
}

// Usage holds the counters of one command.
type Usage struct{ Calls, Nanos, Rejected, Failed int64 }

var activityTopic = topic[bool, Activity]{"info.stats", func(s *Service, _ bool) Activity {
	sh := s.sh
	names := func(k pubsub.Kind) Distinct {
		return distinct(sh.PubSub.Size(k), func() []uint64 { return sh.PubSub.Hashes(k) })
	}
	keyspace, ok := s.keyspace()
	a := Activity{
		Counts: sh.Stats.SinceReset(keyspace), Stuck: !ok, Denied: sh.Users.Log.Denied(), DeniedCertificates: sh.Users.Log.DeniedCertificates(),
		Tracking: sh.Tracking.Stats(),
		Channels: names(pubsub.Channel), Patterns: names(pubsub.Pattern), Shards: names(pubsub.Shard),
		Errors: make(map[string]int64), Commands: make(map[string]Usage),
	}
	a.OpsRate, a.InRate, a.OutRate = sh.Stats.Rates(sh.Now())
	codes, counts := sh.Stats.Errors()
	for i, code := range codes {
		a.Errors[code] = counts[i]
	}
	for _, u := range sh.Stats.Usage() {
		a.Commands[u.Name] = Usage{u.Calls, u.Nanos, u.Rejected, u.Failed}
	}
	return a
}}

// Activity returns the totals of all members. An absent member contributes the counters of its last
// answer, because monitoring tools would mistake a decrease for a restart.
func (v View) Activity() Activity {
	g := gatherForInfo(v, activityTopic)
	sum := g.answers[0]
	v.mu.Lock()
	defer v.mu.Unlock()
	for i := 1; i < len(g.answers); i++ {
		a, node := g.answers[i], g.nodes[i]
		if a.Stuck {
			a.Counts.Keyspace = v.activity[node].Counts.Keyspace
		}
		v.activity[node] = a
		sum.addCounters(&a)
		sum.addCurrent(&a)
	}
	for _, node := range g.absent {
		last := v.activity[node]
		sum.addCounters(&last)
	}
	return sum
}

func (a *Activity) addCounters(other *Activity) {
	n, o := &a.Counts, &other.Counts
	n.Connections += o.Connections
	n.Rejected += o.Rejected
	n.Commands += o.Commands
	n.Errors += o.Errors
	n.BytesIn += o.BytesIn
	n.BytesOut += o.BytesOut
	n.QueryDisconnects += o.QueryDisconnects
	n.OutputDisconnects += o.OutputDisconnects
	n.EvictedClients += o.EvictedClients
	n.Hits += o.Hits
	n.Misses += o.Misses
	a.DeniedCertificates += other.DeniedCertificates
	for reason, count := range other.Denied {
		a.Denied[reason] += count
	}
	for code, count := range other.Errors {
		a.Errors[code] += count
	}
	for name, o := range other.Commands {
		u := a.Commands[name]
		a.Commands[name] = Usage{u.Calls + o.Calls, u.Nanos + o.Nanos, u.Rejected + o.Rejected, u.Failed + o.Failed}
	}
}

func (a *Activity) addCurrent(other *Activity) {
	a.OpsRate += other.OpsRate
	a.InRate += other.InRate
	a.OutRate += other.OutRate
	a.Channels.add(other.Channels)
	a.Patterns.add(other.Patterns)
	a.Shards.add(other.Shards)
	a.Tracking.Keys += other.Tracking.Keys
	a.Tracking.Items += other.Tracking.Items
	a.Tracking.Prefixes += other.Tracking.Prefixes
}

// resetActivity implements CONFIG RESETSTAT for this node. It waits for the state machine's lock.
func (s *Service) resetActivity() {
	s.sh.Stats.Reset(keyspaceCounts(s.sh.Machine.Totals()))
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.activity)
}

func keyspaceCounts(m fsm.Stats) stats.Keyspace {
	return stats.Keyspace{
		Expired: m.Expired, Evicted: m.Evicted, Hits: m.Hits, Misses: m.Misses,
		ExpiredActive: m.ExpiredActive, ExpiredFields: m.ExpiredFields, ExpiredFieldsActive: m.ExpiredFieldsActive,
	}
}

// keyspace returns the state machine's counters, or false if a slow entry holds its lock.
func (s *Service) keyspace() (stats.Keyspace, bool) {
	return stats.ReadUnlessStuck(s.stuck, func() stats.Keyspace { return keyspaceCounts(s.sh.Machine.Totals()) })
}

func gatherForInfo[A any](v View, t topic[bool, A]) gathered[A] {
	var cancel context.CancelFunc
	v.ctx, cancel = context.WithTimeout(v.ctx, infoTimeout)
	defer cancel()
	return t.gather(v, true)
}
