//go:build linux

package storm

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/tests/support/gen/amplify"
)

const kib, mib = 1 << 10, 1 << 20

// sweepsPerSeed is the number of phases after the data is written.
const sweepsPerSeed = 6

// A Scenario is everything that a seed draws. The same seed and declarations give the same Scenario.
type Scenario struct {
	groups, voters int          // voters is the size of each group
	settings, last nodeSettings // last is for the last node, and may be smaller
	archive, cache bool
	deletesFirst   bool // also delete the keys before the restart, because restarting would hide a leak
	phases         []phase
}

type nodeSettings struct {
	limit         int
	tiering       bool
	tieringMemory int // 0 for the default
}

// A phase is one load on one data set, in one state of the cluster.
type phase struct {
	data  dataset
	state *state
	pick  int  // chooses among the state's variants
	index bool // the phase starts by creating an index over data
	fills bool // the calls create the keys

	calls          []amplify.Call
	size           int // of the amplification
	form           form
	route          route
	clients, depth int  // depth is the number of keys in each request
	hot            bool // all clients use the same two keys
	readsLate      bool // the clients pause before they read their first replies

	shared   bool   // the cluster has other clients, so a call without keys must be a read
	password string // of the default user, or ""
}

// A form is the way in which a request holds its calls.
type form string

const (
	socket   form = "socket"
	pipeline form = "pipeline"
	multi    form = "MULTI"
	script   form = "script"
)

// A route is the port to which the clients connect.
type route string

const (
	toLeader   route = "leader"
	toFollower route = "follower"          // its forwarding port
	toReplica  route = "READONLY follower" // only for reads
	toRouter   route = "router"
	toHTTP     route = "HTTP"
)

// Draw returns the scenario of a seed.
func Draw(seed uint64) (*Scenario, error) {
	r, s := rand.New(rand.NewPCG(seed, 0)), new(Scenario)
	s.drawCluster(r)
	sets := s.drawDatasets(r)
	unindexed := map[int]bool{} // the data sets that get their index once they are written
	for _, d := range sets {
		p := s.fillPhase(d)
		p.state, p.pick = s.drawState(r, true), r.IntN(1000)
		if d.shape.schema != "" && r.IntN(3) > 0 {
			p.index = r.IntN(3) == 0
			unindexed[d.number] = !p.index
		}
		s.phases = append(s.phases, p)
	}
	for i := range sweepsPerSeed {
		p := s.drawSweep(r, oneOf(r, sets...))
		p.index, unindexed[p.data.number] = unindexed[p.data.number], false
		indexed := p.index || s.has(func(q phase) bool { return q.index && q.data == p.data })
		// The calls have their own generator, so that a new command changes nothing else in a scenario.
		if err := p.drawCalls(rand.New(rand.NewPCG(r.Uint64(), 0)), indexed, i < sweepsPerSeed/2); err != nil {
			return nil, err
		}
		s.phases = append(s.phases, p)
	}
	return s, nil
}

// Only skips the phases whose numbers are not listed, to narrow down a failure. All data and indexes are still created.
// An empty list skips nothing.
func (s *Scenario) Only(numbers []string) error {
	for _, text := range numbers {
		if n, _ := strconv.Atoi(text); n < 1 || n > len(s.phases) {
			return fmt.Errorf("the seed has phases 1 to %d, not %q", len(s.phases), text)
		}
	}
	for i, p := range s.phases {
		if len(numbers) == 0 || slices.Contains(numbers, strconv.Itoa(i+1)) {
			continue
		}
		if s.phases[i].state = skipped; p.fills {
			s.phases[i].state = steady
		}
	}
	return nil
}

func (s *Scenario) drawCluster(r *rand.Rand) {
	layout := oneOf(r, [2]int{1, 1}, [2]int{1, 3}, [2]int{1, 3}, [2]int{2, 1})
	s.groups, s.voters = layout[0], layout[1]
	s.settings = nodeSettings{limit: drawLimit(r), tiering: r.IntN(5) < 3}
	if s.settings.tiering {
		s.settings.tieringMemory = s.settings.limit / mib * oneOf(r, 0, 0, 10, 55) / 100 * mib
	}
	if s.last = s.settings; s.voters > 1 && r.IntN(3) == 0 {
		s.last = nodeSettings{limit: 128 * mib}
	}
	s.archive, s.cache, s.deletesFirst = r.IntN(4) == 0, r.IntN(8) == 0, r.IntN(3) == 0
}

func drawLimit(r *rand.Rand) int { return oneOf(r, 128, 128, 192, 256) * mib }

// drawDatasets returns up to three data sets. Only the last one is likely to exceed the memory.
func (s *Scenario) drawDatasets(r *rand.Rand) []dataset {
	sets := make([]dataset, oneOf(r, 1, 2, 2, 3))
	for i := range sets {
		percent := oneOf(r, 10, 25, 50) / max(1, len(sets)-1)
		if i == len(sets)-1 {
			if percent = oneOf(r, 20, 40, 150); s.settings.tiering {
				percent = oneOf(r, 40, 150, 200)
			}
		}
		d := dataset{number: i, shape: drawShape(r), size: oneOf(r, 1000, 16_000, 100_000, 100_000, 900_000, 900_000, 2*mib, 6*mib)}
		d.elements = min(max(8, d.size/oneOf(r, 100, 4000, d.size)), 10_000)
		d.keys = max(1, s.settings.limit/100*percent*s.groups/d.size/len(tags)) * len(tags)
		sets[i] = d
	}
	return sets
}

// fillPhase returns the phase that writes a data set.
func (s *Scenario) fillPhase(d dataset) phase {
	p := phase{data: d, state: steady, fills: true, form: pipeline, route: s.routes()[0], depth: max(1, 256*kib/d.size)}
	p.clients = min(4, 1+2*mib/d.size) // a small node may refuse several large commands at once
	return p
}

func (s *Scenario) drawSweep(r *rand.Rand, d dataset) phase {
	p := phase{
		data: d, state: s.drawState(r, false), pick: r.IntN(1000),
		form: oneOf(r, socket, socket, pipeline, pipeline, multi, script), route: oneOf(r, s.routes()...),
		clients: oneOf(r, 1, 8, 50, 200, 500), depth: oneOf(r, 10, 100, 1000), hot: r.IntN(6) == 0, readsLate: r.IntN(5) == 0,
	}
	// Limit the values in flight to about four times the memory limit, which is enough to stress a node. More could
	// take minutes, because a node finishes its requests even after the clients have gone.
	p.depth = min(p.depth, max(2, 4*s.settings.limit/p.clients/d.size))
	if r.IntN(3) == 0 {
		p.size = oneOf(r, 4*kib, 64*kib, mib, s.last.limit/32, s.last.limit/8)
		p.depth = max(1, min(p.depth, 4*mib/p.size))
	}
	if p.form == socket {
		p.depth = 1
	}
	return p
}

// routes returns the routes that the cluster has. The first one accepts all writes.
func (s *Scenario) routes() []route {
	switch {
	case s.groups > 1:
		return []route{toRouter, toRouter, toHTTP}
	case s.voters > 1:
		return []route{toLeader, toLeader, toFollower, toFollower, toReplica, toHTTP}
	}
	return []route{toLeader, toLeader, toLeader, toHTTP}
}

// drawState returns steady for half of the phases. No other state occurs twice in a scenario.
func (s *Scenario) drawState(r *rand.Rand, fills bool) *state {
	possible := slices.DeleteFunc(slices.Clone(states), func(st *state) bool {
		return st.minVoters > s.voters || fills && !st.duringFills || s.has(func(p phase) bool { return p.state == st })
	})
	if len(possible) == 0 || r.IntN(2) == 0 {
		return steady
	}
	return oneOf(r, possible...)
}

func (s *Scenario) has(match func(phase) bool) bool { return slices.ContainsFunc(s.phases, match) }

func (s *Scenario) needsVolumes() bool {
	return s.has(func(p phase) bool { return p.state.needsVolume })
}

// String returns a line for the cluster and for each phase.
func (s *Scenario) String() string {
	text := s.describeCluster() + "\n"
	for i, p := range s.phases {
		text += fmt.Sprintf("  phase %d: %s\n", i+1, p)
	}
	return text
}

func (s *Scenario) describeCluster() string {
	return fmt.Sprintf("%d x %d nodes of %s", s.groups, s.voters, s.settings) + when(s.last != s.settings, ", the last of "+s.last.String()) +
		when(s.archive, ", archive") + when(s.cache, ", eviction")
}

func (n nodeSettings) String() string {
	return fmt.Sprint(n.limit/mib, " MiB") + when(n.tiering, " with tiering") + when(n.tieringMemory > 0, fmt.Sprintf(" above %d MiB", n.tieringMemory/mib))
}

func (p phase) String() string {
	text := "[" + p.state.name + when(p.index, ", new index") + "] "
	if p.fills {
		return text + "write " + p.data.String()
	}
	var calls []string
	for _, c := range p.calls {
		calls = append(calls, fmt.Sprintf("%.160s", strings.ReplaceAll(c.String(), keyPlaceholder, "KEY")))
	}
	return fmt.Sprintf("%s%d clients%s, %s%s via %s, %s keys of %s %s%s", text, p.clients, when(p.readsLate, " that read late"),
		p.form, when(p.depth > 1, fmt.Sprint(" of ", p.depth)), p.route, cmp.Or(when(p.hot, "two"), "all"), p.data.prefix(),
		strings.Join(calls, " ; "), when(p.size > 0, fmt.Sprintf(" (amplified to %d KiB)", p.size/kib)))
}

func oneOf[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// when returns text if the condition holds, and otherwise "".
func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}
