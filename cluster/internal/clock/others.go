package clock

import (
	"maps"
	"math"
	"slices"
	"time"
)

// tolerance is the largest difference between two clocks that count as equal, in
// milliseconds. Synchronised machines differ by much less, even if one smears a leap
// second and another steps. Clients that name times in seconds do not notice it.
const tolerance = 2000

// otherClocks are the wall clocks of the other voters, by id. Each is stored as how far
// it is ahead of this node's monotonic clock, in milliseconds. That stays the same until
// somebody sets the clock.
type otherClocks map[string]float64

func sameClock(a, b float64) bool { return math.Abs(a-b) <= tolerance }

// at returns what they show, in a slice with room for two more.
func (o otherClocks) at(mono float64) []float64 {
	all := make([]float64, 0, len(o)+2)
	for _, ahead := range o {
		all = append(all, mono+ahead)
	}
	return all
}

// middle returns the median of some clocks. If their number is even, it returns the value
// between the two middle ones that is nearest to own.
func middle(own float64, clocks []float64) float64 {
	slices.Sort(clocks)
	n := len(clocks)
	return min(max(own, clocks[(n-1)/2]), clocks[n/2])
}

// confirmed reports whether a majority of the voters, including this node, has the same
// time as this node. The caller holds mu.
func (c *Clock) confirmed(own float64) bool {
	same := 1
	for _, ahead := range c.others {
		if sameClock(own, ms(c.read)+ahead) {
			same++
		}
	}
	return 2*same > c.voters
}

// trueWall returns the right wall clock time in Unix milliseconds. That is this
// machine's, unless it differs from the median of all voters. With only two voters,
// nobody can tell which clock is wrong. The caller holds mu.
func (c *Clock) trueWall() (wall float64, own bool) {
	wall = wallMS(c.wall())
	if c.voters < 3 || c.confirmed(wall) {
		return wall, true
	}
	all := append(c.others.at(ms(c.read)), wall)
	if len(all) < c.voters { // a member has not answered since a cold start, so the log's time counts too
		all = append(all, c.now+float64(c.ahead))
	}
	right := middle(wall, all)
	if sameClock(wall, right) {
		return wall, true
	}
	// The log's clock stood still while the cluster was down. So take the voter's clock
	// that is nearest to the median.
	return slices.MinFunc(c.others.at(ms(c.read)), func(a, b float64) int {
		return int(math.Abs(a-right) - math.Abs(b-right))
	}), false
}

// Compare returns how far this machine's wall clock is ahead of most others, or 0 if it
// agrees with them. counts is false if this machine's clock is wrong and not used.
func (c *Clock) Compare() (ahead time.Duration, counts bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	_, counts = c.trueWall()
	if own := wallMS(c.wall()); len(c.others) > 0 {
		if most := middle(own, c.others.at(ms(c.read))); !sameClock(own, most) {
			ahead = time.Duration(own-most) * time.Millisecond
		}
	}
	return ahead, counts
}

// IsRight reports whether another voter's clock is right.
func (c *Clock) IsRight(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	ahead, ok := c.others[id]
	wall, _ := c.trueWall()
	return ok && sameClock(wall, ms(c.read)+ahead)
}

// Count sets the other voters. It returns true if enough of their clocks are known: a
// majority has the same time as this node.
func (c *Clock) Count(others []string) (known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	c.voters = 1 + len(others)
	maps.DeleteFunc(c.others, func(id string, _ float64) bool { return !slices.Contains(others, id) })
	return c.confirmed(wallMS(c.wall()))
}

// Hear notes the time of another voter's wall clock. It was read at some moment between
// the question and the answer, whose times are from Elapsed.
func (c *Clock) Hear(id string, wall time.Time, asked, answered time.Duration) {
	c.hear(id, wallMS(wall)-ms(asked+answered)/2, ms(answered-asked))
}

// hear notes how far another voter's clock is ahead, with an uncertainty. The old value
// stays if the new one agrees with it.
func (c *Clock) hear(id string, ahead, uncertain float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old, ok := c.others[id]; !ok || math.Abs(ahead-old) > uncertain {
		c.others[id] = ahead
	}
}

// Wall returns the time for clients.
func (c *Clock) Wall() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	wall, _ := c.trueWall()
	return time.UnixMicro(int64(wall * 1000))
}
