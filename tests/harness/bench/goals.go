//go:build linux

package bench

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Goal is a result that a run should reach.
type Goal struct {
	What string
	// Limit is the threshold: a minimum if AtLeast is set, otherwise a maximum.
	Limit   float64
	AtLeast bool
	Unit    string // "" for a ratio
	measure func(*Results) (value float64, ok bool)
}

// Verdict is a goal with the result of a run.
type Verdict struct {
	Goal     `json:"-"`
	What     string  `json:"what"`
	Wanted   string  `json:"goal"`
	Measured bool    `json:"measured"`
	Value    float64 `json:"value"`
	Met      bool    `json:"met"`
}

// peerNames are the names of the systems in goals.
var peerNames = map[string]string{peers.RedisAlways: "Redis always", peers.RedisWait: "Redis with WAIT 2", peers.Etcd: "etcd", peers.Echo: "redcon echo"}

// slowDisk is the added fsync latency that has goals.
const slowDisk = time.Millisecond

// mainLoads lists the shapes of the "disks" part with their target ratios to a single Redis,
// without added latency and with slowDisk. Large values come last, because they overwrite the small
// ones.
var mainLoads = []struct {
	shape        string
	asIs, slowed float64
}{
	{loneSET, 0.5, 0.8},
	{manySETs, 0.8, 0.9},
	{pipelinedSETs, 0.9, 1},
	{"GET c=50 P=1", 0.8, 0.8},
	{"GET c=50 P=16", 1, 1},
	{"MIX c=50 P=1", 0.75, 0.9},
	{"SET 4 KB c=50 P=1", 0.75, 0.9},
	{"SET 1 MB c=4 P=1", 0.6, 0.8},
}

// The shapes of small SETs.
const (
	loneSET       = "SET c=1 P=1"
	manySETs      = "SET c=50 P=1"
	pipelinedSETs = "SET c=50 P=16"
)

// Limit returns the target ratio to a peer for a shape on this disk. ok is false if there is no
// goal.
func (d *Disk) Limit(shape, peer string) (limit float64, ok bool) {
	for _, l := range mainLoads {
		switch {
		case l.shape != shape || d.Delay != 0 && d.Delay != slowDisk:
		case peer == peers.RedisWait:
			return 1.5, strings.HasPrefix(shape, "SET")
		case d.Delay == 0:
			return l.asIs, peer == peers.RedisAlways
		default:
			return l.slowed, peer == peers.RedisAlways
		}
	}
	return 0, false
}

func diskGoals() (goals []Goal) {
	for _, d := range []Disk{{}, {Delay: slowDisk}} {
		for _, peer := range []string{peers.RedisAlways, peers.RedisWait} {
			for _, l := range mainLoads {
				limit, ok := d.Limit(l.shape, peer)
				if !ok {
					continue
				}
				g := Goal{What: l.shape + ", ratio to " + peerNames[peer] + ", " + d.Description(), Limit: limit, AtLeast: true}
				g.measure = func(res *Results) (float64, bool) {
					return res.onDisk(d.Delay, l.shape, peers.RaftKV).Ratio(res.onDisk(d.Delay, l.shape, peer))
				}
				goals = append(goals, g)
			}
		}
	}
	return goals
}

func idleGoals() (goals []Goal) {
	for _, role := range []string{leads, follows} {
		at := func(of func(IdleUsage) float64) func(*Results) (float64, bool) {
			return func(res *Results) (float64, bool) {
				ours := slices.DeleteFunc(slices.Clone(res.Rest), func(r IdleUsage) bool { return r.System != peers.RaftKV })
				return atRole(each(ours, of), role)
			}
		}
		goals = append(goals,
			Goal{What: "at rest, context switches, " + role, Limit: 200, Unit: "a second", measure: at(func(r IdleUsage) float64 { return r.Switches })},
			Goal{What: "at rest, share of a core, " + role, Limit: 0.5, Unit: "%", measure: at(func(r IdleUsage) float64 { return 100 * r.Busy })})
	}
	return goals
}

// The roles in goals.
const (
	leads   = "leader"
	follows = "follower"
)

// atRole returns the leader's value (the first) or the maximum over the followers.
func atRole(values []float64, role string) (float64, bool) {
	switch {
	case len(values) < 2:
		return 0, false
	case role == leads:
		return values[0], true
	}
	return slices.Max(values[1:]), true
}

// Goals returns the project's performance goals, except those that a Comparison carries.
func Goals() []Goal {
	setAgainst := func(name, peer string, limit float64) Goal { return shapeGoal("SET "+name, peer, limit) }
	getAgainst := func(name, peer string, limit float64) Goal { return shapeGoal("GET "+name, peer, limit) }
	goals := []Goal{
		setAgainst("c=200 P=1", peers.Echo, 0.75),
		setAgainst("c=50 P=128", peers.RedisAlways, 1),
		getAgainst("c=50 P=1", peers.Echo, 0.85),
		getAgainst("c=200 P=1", peers.Echo, 0.85),
		getAgainst("c=50 P=128", peers.RedisAlways, 0.8),
		setAgainst("c=50 P=1", peers.Etcd, 5),
		setAgainst("c=200 P=1", peers.Etcd, 5),
		getAgainst("c=50 P=1", peers.Etcd, 4),
		getAgainst("c=200 P=1", peers.Etcd, 3),
		{What: "memory per key, ratio to Redis", Limit: 1.1, measure: memoryRatio},
		overwrittenGoal("under steady overwrites", func(o Overwritten) int64 { return o.Steady }),
		overwrittenGoal("after a restart", func(o Overwritten) int64 { return o.Restarted }),
		{What: "p99.9 of SETs with a snapshot in progress, ratio to without", Limit: 2, measure: snapshotRatio},
		{What: "kill -9 of the leader to the next write, p95", Limit: 1000, Unit: "ms", measure: failoverP95(KillSignal)},
		{What: "SIGTERM of the leader to the next leader's first write, p95", Limit: 150, Unit: "ms", measure: failoverP95(TermSignal)},
		{What: "errors that a go-redis cluster client saw meanwhile", Limit: 0, Unit: "errors", measure: clientErrors},
		growthGoal("SET"),
		growthGoal("GET"),
		encryptedGoal("SET c=50 P=1"),
		encryptedGoal("GET c=50 P=1"),
		encryptedGoal("SET c=50 P=16"),
		encryptedGoal("GET c=50 P=16"),
		followerGoal("SET c=50 P=1", 0.8),
		followerGoal("GET c=50 P=1", 0.9),
		handoverGoal(),
		shapeGoal(handover+" c=50", peers.RedisAlways, 0.6),
		shapeGoal(publish+" to 1", peers.RedisAlways, 0.8),
		shapeGoal(publish+" to 100", peers.RedisAlways, 0.8),
		shapeGoal(publish+" to 1000", peers.RedisAlways, 0.8),
		listenerGoal(tracked),
		listenerGoal(notified),
		oneKeyGoal(),
	}
	goals = slices.Concat(diskGoals(), idleGoals(), goals)
	for _, shape := range FullScale.scriptedShapes() {
		if shape.typed.script != "" && shape.Command != oneScript {
			goals = append(goals, scriptGoal(shape))
		}
	}
	for _, shape := range FullScale.typedShapes() {
		goals = append(goals, shapeGoal(shape.Name, peers.RedisAlways, shape.typed.limit()))
	}
	return goals
}

// Judge compares a run with the goals.
func Judge(res *Results) (verdicts []Verdict) {
	for _, g := range Goals() {
		v := Verdict{Goal: g, What: g.What, Wanted: g.Wanted()}
		v.Value, v.Measured = g.measure(res)
		v.Met = v.Measured && (g.AtLeast && v.Value >= g.Limit || !g.AtLeast && v.Value <= g.Limit)
		verdicts = append(verdicts, v)
	}
	return verdicts
}

// Wanted formats the goal's threshold.
func (g *Goal) Wanted() string {
	sign := "≤"
	if g.AtLeast {
		sign = "≥"
	}
	return sign + " " + g.Show(g.Limit)
}

// Show formats a value in the goal's unit.
func (g *Goal) Show(value float64) string {
	switch g.Unit {
	case "":
		return fmt.Sprintf("%.2f", value)
	case "errors":
		return fmt.Sprintf("%.0f", value)
	case "%":
		return fmt.Sprintf("%.2f %%", value)
	}
	return fmt.Sprintf("%.0f %s", value, g.Unit)
}

func shapeGoal(shape, peer string, limit float64) Goal {
	return Goal{
		What: shape + ", ratio to " + peerNames[peer], Limit: limit, AtLeast: true,
		measure: func(res *Results) (float64, bool) {
			return Find(res.Shapes, shape, peers.RaftKV).Ratio(Find(res.Shapes, shape, peer))
		},
	}
}

func memoryRatio(res *Results) (float64, bool) {
	var ours, redis float64
	for _, m := range res.Memory {
		switch m.System {
		case peers.RaftKV:
			ours = m.PerKey()
		case peers.RedisAlways:
			redis = m.PerKey()
		}
	}
	if ours == 0 || redis == 0 {
		return 0, false
	}
	return ours / redis, true
}

func overwrittenGoal(when string, of func(Overwritten) int64) Goal {
	return Goal{What: "memory " + when + ", ratio to Redis", Limit: 1.3, measure: func(res *Results) (float64, bool) {
		if len(res.Overwritten) != len(oursAndRedis) {
			return 0, false
		}
		return float64(of(res.Overwritten[0])) / float64(of(res.Overwritten[1])), true
	}}
}

func snapshotRatio(res *Results) (float64, bool) {
	for i := range res.Snapshots {
		if s := &res.Snapshots[i]; s.System == peers.RaftKV {
			return s.Ratio()
		}
	}
	return 0, false
}

// Ratio returns the median of the rounds' ratios of p99.9 with a snapshot to without.
func (s *SnapshotLoad) Ratio() (float64, bool) {
	var ratios []float64
	for i := range min(len(s.With), len(s.Without)) {
		if s.Without[i].P999 > 0 {
			ratios = append(ratios, s.With[i].P999/s.Without[i].P999)
		}
	}
	return Median(ratios), len(ratios) > 0
}

func (r *Results) failover(system, signal string) *Failover {
	for i := range r.Failovers {
		if f := &r.Failovers[i]; f.System == system && f.Signal == signal {
			return f
		}
	}
	return nil
}

func failoverP95(signal string) func(*Results) (float64, bool) {
	return func(res *Results) (float64, bool) {
		f := res.failover(peers.RaftKV, signal)
		if f == nil || len(f.Next) == 0 {
			return 0, false
		}
		return Percentile(f.Next, 0.95), true
	}
}

func clientErrors(res *Results) (float64, bool) {
	f := res.failover(peers.RaftKV, TermSignal)
	if f == nil || f.Calls == 0 {
		return 0, false
	}
	return float64(len(f.Errors)), true
}

func growthGoal(test string) Goal {
	return Goal{
		What: test + " with many keys, ratio to with few", Limit: 0.8, AtLeast: true,
		measure: func(res *Results) (float64, bool) {
			for i := range res.Growth {
				if g := &res.Growth[i]; g.System == peers.RaftKV && g.Of == ofKeys && g.Figure == perSecond(test) {
					return g.Ratio()
				}
			}
			return 0, false
		},
	}
}
