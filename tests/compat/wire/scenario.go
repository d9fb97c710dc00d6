package wire

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// The ranges from which scenarios are drawn. They stay below the default limits on the size of a
// command, and on the memory of all large commands in progress.
const (
	maxValueSize   = 50_000_000
	maxClients     = 500
	maxBudget      = 400_000_000
	maxLongBudget  = 100_000_000 // long scenarios run concurrently
	maxSteps       = 400_000     // of one cohort
	maxCostlySteps = 20_000      // of a cohort whose steps may each take a commit
	maxRoundTrips  = 1000        // of one client
	maxFanOut      = 600_000_000 // bytes for all subscribers together
)

// behavior is how a client sends its commands and reads their replies.
type behavior string

const (
	requestReply behavior = "request/reply"
	sendsFirst   behavior = "sends first"  // sends a whole pipeline before it reads
	blocksFirst  behavior = "blocks first" // sends its pipeline behind a BLPOP, which is served only afterward
	multiplexed  behavior = "multiplexed"  // many callers share the connection, each with one request in flight
	sendsSlowly  behavior = "sends slowly"
	readsSlowly  behavior = "reads slowly"
	pauses       behavior = "pauses"
	neverReads   behavior = "never reads"
	repliesOff   behavior = "replies off"
	halfCloses   behavior = "half-closes"
	readsAtOnce  behavior = "reads at once" // only for subscribers
)

var (
	clientBehaviors = []behavior{
		requestReply, sendsFirst, blocksFirst, multiplexed, sendsSlowly, readsSlowly, pauses, neverReads, repliesOff, halfCloses,
	}
	slowBehaviors       = []behavior{readsSlowly, readsSlowly, pauses, sendsSlowly}
	subscriberBehaviors = []behavior{readsAtOnce, readsAtOnce, readsSlowly, pauses, neverReads}
)

// scenario is the load of one run. It depends only on its seed.
type scenario struct {
	seed        uint64
	budget      int  // approximate bytes of all values
	long        bool // slow clients stay slow for over a minute
	cohorts     []cohort
	subscribers []subscription
	pause       followerPause
}

// cohort is a set of clients that behave alike. Each client has its own keys.
type cohort struct {
	behavior behavior
	clients  int
	steps    int // of each client
	depth    int // steps in a pipeline, or callers of a multiplexed connection
	mix      []operation
	size     int  // of a value
	varied   bool // sizes are log-uniform up to size
	topic    topic
	resp3    bool
	pace     pace
}

// subscription describes one subscriber.
type subscription struct {
	behavior behavior
	medium   medium
	pattern  bool // uses PSUBSCRIBE
	topic    topic
	node     int // index into the target's nodes, modulo their number
	resp3    bool
	pace     pace
}

// followerPause stops a follower with SIGSTOP. A zero duration means no pause.
type followerPause struct {
	after    float64 // the share of the requests' bytes that is transferred first
	duration time.Duration
	node     int // index into the target's nodes
}

// generator draws the parts of a scenario.
type generator struct {
	*rand.Rand
	long, subscribed bool
}

func newScenario(seed uint64) *scenario {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	g.long, g.subscribed = g.IntN(5) == 0, g.IntN(3) > 0
	s := &scenario{seed: seed, long: g.long}
	switch {
	case g.long:
		s.budget = logUniform(g.Rand, maxLongBudget/5, maxLongBudget)
	case g.IntN(3) == 0:
		s.budget = logUniform(g.Rand, 10_000, maxBudget/5)
	default:
		s.budget = logUniform(g.Rand, maxBudget/5, maxBudget)
	}
	count := 1 + g.IntN(3)
	for i := range count {
		behaviors := clientBehaviors
		if g.long && i == 0 {
			behaviors = slowBehaviors
		}
		s.cohorts = append(s.cohorts, g.cohort(pick(g.Rand, behaviors), s.budget/count, maxClients/count))
	}
	if g.subscribed {
		s.subscribers = append(quietSubscribers(), g.busySubscribers(s)...)
	}
	if g.IntN(3) > 0 {
		s.pause = followerPause{after: g.Float64() / 5, duration: g.duration(800, 1200), node: g.IntN(3)}
	}
	return s
}

func (g generator) cohort(b behavior, budget, clients int) cohort {
	c := cohort{
		behavior: b, mix: g.mix(b), size: g.size(budget), varied: g.IntN(4) == 0,
		topic: pick(g.Rand, []topic{busy, unread}), resp3: g.IntN(3) == 0, pace: g.pace(b),
	}
	meanSize := c.size
	if c.varied {
		meanSize = int(float64(c.size) / math.Log(float64(c.size)+2))
	}
	const commandOverhead = 60
	steps := min(maxSteps, max(1, budget/(meanSize+commandOverhead)))
	if slices.ContainsFunc(c.mix, operation.costly) {
		steps = min(steps, maxCostlySteps)
	}
	c.clients = 1
	if g.IntN(2) == 0 {
		c.clients = logUniform(g.Rand, 1, min(clients, steps))
	}
	c.steps = steps / c.clients
	c.depth = c.steps
	switch {
	case b == requestReply:
		c.depth = 1
		c.steps = min(c.steps, maxCostlySteps/c.clients)
	case b == multiplexed:
		c.depth = logUniform(g.Rand, 2, 1000)
	case b == sendsFirst && g.IntN(2) == 0:
		c.depth = logUniform(g.Rand, 1, c.steps)
	}
	c.steps = min(c.steps, c.depth*maxRoundTrips)
	return c
}

// size returns the size of a cohort's values. Half of the cohorts get values that are large enough
// to use up the budget within the limit on steps.
func (g generator) size(budget int) int {
	low := 1
	if g.IntN(2) == 0 {
		low += budget / maxCostlySteps
	}
	return logUniform(g.Rand, low, min(maxValueSize, budget))
}

// mix returns a few operations, because a mix of all would never put much load on any one path.
func (g generator) mix(b behavior) []operation {
	mix := make([]operation, logUniform(g.Rand, 1, 4))
	for i := range mix {
		mix[i] = pick(g.Rand, operations)
	}
	if g.subscribed && g.IntN(3) > 0 {
		mix[0] = pick(g.Rand, []operation{opPublish, opPublish, opShard, opEvent})
		if g.IntN(2) == 0 {
			return mix[:1] // a dedicated publisher
		}
	}
	if (b == repliesOff || b == halfCloses) && g.IntN(4) > 0 {
		mix = append(mix, opSet) // these behaviors are typical of bulk loads
	}
	if (b == sendsFirst || b == readsSlowly || b == pauses || b == neverReads) && g.IntN(4) > 0 {
		mix = append(mix, opGet) // these behaviors matter most if the replies are large
	}
	slices.Sort(mix)
	return slices.Compact(mix)
}

func (g generator) pace(b behavior) pace {
	duration := g.duration(200, 2000)
	if g.long {
		duration = g.duration(70_000, 90_000)
	}
	switch b {
	case readsSlowly, sendsSlowly:
		return pace{rate: logUniform(g.Rand, 1000, 200_000), duration: duration}
	case pauses:
		return pace{after: logUniform(g.Rand, 1, 1_000_000), duration: duration}
	case neverReads:
		return pace{duration: forever}
	}
	return pace{}
}

// quietSubscribers returns every kind of subscriber of the quiet topic, at each node.
func quietSubscribers() (subs []subscription) {
	for node := range 3 {
		for _, s := range []subscription{{medium: channel}, {medium: channel, pattern: true}, {medium: shardChannel}, {medium: keyspace, pattern: true}} {
			s.behavior, s.topic, s.node, s.resp3 = readsAtOnce, quiet, node, node == 1
			subs = append(subs, s)
		}
	}
	return subs
}

func (g generator) busySubscribers(s *scenario) (subs []subscription) {
	var media []medium
	for _, c := range s.cohorts {
		for _, op := range c.mix {
			if m, ok := publishers[op]; ok && c.topic == busy {
				media = append(media, m)
			}
		}
	}
	if len(media) == 0 {
		return nil
	}
	for range logUniform(g.Rand, 1, min(20, max(2, maxFanOut/s.budget))) {
		b, m := pick(g.Rand, subscriberBehaviors), pick(g.Rand, media)
		subs = append(subs, subscription{
			behavior: b, medium: m, pattern: m == keyspace || m == channel && g.IntN(2) == 0,
			topic: busy, node: g.IntN(3), resp3: g.IntN(3) == 0, pace: g.pace(b),
		})
	}
	return subs
}

func (g generator) duration(minMillis, maxMillis int) time.Duration {
	return time.Duration(minMillis+g.IntN(maxMillis-minMillis)) * time.Millisecond
}

// logUniform returns a number from low to high. Each order of magnitude is equally likely.
func logUniform(r *rand.Rand, low, high int) int {
	return min(high, int(float64(low)*math.Pow(float64(high+1)/float64(low), r.Float64())))
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

func (s *scenario) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "  budget: %d bytes\n", s.budget)
	for i, c := range s.cohorts {
		fmt.Fprintf(&b, "  cohort %d: %v\n", i, c)
	}
	if len(s.subscribers) > 0 {
		b.WriteString("  subscribers of the quiet topic: every kind, at each node\n")
	}
	for _, sub := range s.subscribers {
		if sub.topic != quiet {
			fmt.Fprintf(&b, "  %v\n", sub)
		}
	}
	if p := s.pause; p.duration > 0 {
		fmt.Fprintf(&b, "  the first follower from node %d on pauses for %v after %.0f%% of the load\n", p.node, p.duration, 100*p.after)
	}
	return b.String()
}

func (c cohort) String() string {
	size := fmt.Sprint(c.size)
	if c.varied {
		size = "1 to " + size
	}
	return fmt.Sprintf("%s%v, %d clients, %d steps each of %v, depth %d, values of %s bytes, %s topic, RESP%d",
		c.behavior, c.pace, c.clients, c.steps, c.mix, c.depth, size, c.topic, protocol(c.resp3))
}

func (s subscription) String() string {
	return fmt.Sprintf("%s of the %s %s at node %d, %s%v, RESP%d", s.command(), s.topic, s.medium, s.node, s.behavior, s.pace, protocol(s.resp3))
}

func protocol(resp3 bool) int {
	if resp3 {
		return 3
	}
	return 2
}
