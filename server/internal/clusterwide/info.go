package clusterwide

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/tracking"
	"github.com/raftkv/raftkv/server/observe/stats"
)

// Many clients send INFO whenever they connect, so INFO must not wait long for other members.
const (
	// infoTimeout is how long INFO waits for other members, in place of queryTimeout.
	infoTimeout = 250 * time.Millisecond
	// With Report.Recent, cached figures are refreshed in the background after infoRefreshAge, and used until
	// infoMaxAge. The difference exceeds infoTimeout. So while INFO is frequent, a refresh ends before the cache
	// expires, and a member that hangs delays no client.
	infoRefreshAge, infoMaxAge = 100 * time.Millisecond, 750 * time.Millisecond
)

// A Report provides the statistics of the nodes in a View, for one INFO command.
type Report struct {
	View
	// Recent allows the figures of other members to be up to infoMaxAge old. It must not be combined with Commands.
	Recent bool
	// Commands requests Activity.Commands.
	Commands bool
}

// figures holds the answers of the other members.
type figures struct {
	connections gathered[Connections]
	activity    gathered[Activity]
}

// recentFigures returns the answers for Report.Recent.
func (s *Service) recentFigures() figures {
	return s.recent.Get(infoRefreshAge, infoMaxAge, func(figures) (f figures) {
		var wg sync.WaitGroup
		wg.Go(func() { f.connections = askForInfo(s.sh.Aborted, s, connectionsTopic, true) })
		f.activity = s.askActivity(s.sh.Aborted, false)
		wg.Wait()
		return f
	})
}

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
func (r Report) Connections() Connections {
	var others gathered[Connections]
	if r.all && r.Recent {
		others = r.recentFigures().connections
	} else if r.all {
		others = askForInfo(r.ctx, r.Service, connectionsTopic, true)
	}
	sum := connectionsTopic.answer(r.Service, true)
	for _, n := range others.answers {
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

// activityTopic asks a member for its Activity. The request is true if Activity.Commands is needed. Older binaries
// always include Commands.
var activityTopic = topic[bool, Activity]{"info.stats", func(s *Service, commands bool) Activity {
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
	if commands {
		for _, u := range sh.Stats.Usage() {
			a.Commands[u.Name] = Usage{u.Calls, u.Nanos, u.Rejected, u.Failed}
		}
	}
	return a
}}

// Activity returns the totals of all members. An absent member contributes the counters of its last
// answer, because monitoring tools would mistake a decrease for a restart.
func (r Report) Activity() Activity {
	var others gathered[Activity]
	if r.all && r.Recent {
		others = r.recentFigures().activity
	} else if r.all {
		others = r.askActivity(r.ctx, r.Commands)
	}
	sum := activityTopic.answer(r.Service, r.Commands)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range slices.Concat(others.nodes, others.absent) {
		last := r.activity[node] // not others.answers, because a later INFO may have recorded a newer answer
		if last.Commands = nil; r.Commands {
			last.Commands = last.commands
		}
		if sum.addCounters(&last.Activity); slices.Contains(others.nodes, node) {
			sum.addCurrent(&last.Activity)
		}
	}
	return sum
}

// askActivity asks the other members, and records their answers in s.activity.
func (s *Service) askActivity(ctx context.Context, commands bool) gathered[Activity] {
	s.mu.Lock()
	s.rounds++
	round := s.rounds
	s.mu.Unlock()
	g := askForInfo(ctx, s, activityTopic, commands)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, a := range g.answers {
		last := s.activity[g.nodes[i]]
		if a.Stuck {
			a.Counts.Keyspace = last.Counts.Keyspace
		}
		if round > max(last.round, s.resetRound) { // a round that waited for a slow member must not undo a later one
			last.Activity, last.round = a, round
		}
		if commands && round > max(last.commandsRound, s.resetRound) {
			last.commands, last.commandsRound = a.Commands, round
		}
		s.activity[g.nodes[i]] = last
	}
	return g
}

// lastActivity is a member's newest answer, and its newest answer with Commands.
type lastActivity struct {
	Activity
	commands             map[string]Usage
	round, commandsRound uint64 // see Service.rounds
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
	s.resetRound = s.rounds
	s.recent.Forget()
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

// askForInfo sends the request q to the other members, except those that have missed their last poll.
func askForInfo[A any](ctx context.Context, s *Service, t topic[bool, A], q bool) (g gathered[A]) {
	ctx, cancel := context.WithTimeout(ctx, infoTimeout)
	defer cancel()
	replies, _ := api.AskResponsive(ctx, s.sh.Queries, t.rpc(), request[bool]{s.sh.NodeID, q}) // a bool is always encodable
	for _, r := range replies {
		g.add(r)
	}
	return g
}
