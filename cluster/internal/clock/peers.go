package clock

import (
	"maps"
	"math"
	"slices"
	"time"
)

// tolerance is the largest difference, in milliseconds, at which two clocks still agree.
// Synchronized machines differ by much less, even if one smears a leap second and another steps,
// and clients that use whole seconds barely notice it.
const tolerance = 2000

// peerClocks maps voter IDs to the offset of their wall clock from this node's monotonic clock, in
// milliseconds. An offset is constant until the voter's clock is set.
type peerClocks map[string]float64

func sameClock(a, b float64) bool { return math.Abs(a-b) <= tolerance }

// at returns the peers' wall times at monotonic time mono. The slice has spare capacity for two
// more elements.
func (o peerClocks) at(mono float64) []float64 {
	all := make([]float64, 0, len(o)+2)
	for _, ahead := range o {
		all = append(all, mono+ahead)
	}
	return all
}

// median returns the median of clocks. For an even count, it returns the point between the two
// middle values that is closest to own.
func median(own float64, clocks []float64) float64 {
	slices.Sort(clocks)
	n := len(clocks)
	return min(max(own, clocks[(n-1)/2]), clocks[n/2])
}

// confirmed reports whether a majority of voters, including this node, agrees with the given local
// wall time. c.mu must be held.
func (c *Clock) confirmed(own float64) bool {
	same := 1
	for _, ahead := range c.others {
		if sameClock(own, ms(c.updated)+ahead) {
			same++
		}
	}
	return 2*same > c.voters
}

// bestWall returns the best estimate of wall time in Unix milliseconds. That is the local time,
// unless it disagrees with the median of at least three voters. c.mu must be held.
func (c *Clock) bestWall() (wall float64, own bool) {
	wall = wallMS(c.wall())
	if c.voters < 3 || c.confirmed(wall) {
		return wall, true
	}
	all := append(c.others.at(ms(c.updated)), wall)
	if len(all) < c.voters { // a voter has not responded since a cold start, so substitute the wall time derived from the log
		all = append(all, c.now+float64(c.wallOffset))
	}
	right := median(wall, all)
	if sameClock(wall, right) {
		return wall, true
	}
	// Log time stopped while the cluster was down, so use the peer clock closest to the median.
	return slices.MinFunc(c.others.at(ms(c.updated)), func(a, b float64) int {
		return int(math.Abs(a-right) - math.Abs(b-right))
	}), false
}

// Compare returns how far the local wall clock is ahead of the peers' median, or 0 if they agree.
// used is false if the local clock is being overridden.
func (c *Clock) Compare() (ahead time.Duration, used bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	_, used = c.bestWall()
	if own := wallMS(c.wall()); len(c.others) > 0 {
		if mid := median(own, c.others.at(ms(c.updated))); !sameClock(own, mid) {
			ahead = time.Duration(own-mid) * time.Millisecond
		}
	}
	return ahead, used
}

// IsRight reports whether the wall clock of voter id agrees with the cluster's.
func (c *Clock) IsRight(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	ahead, ok := c.others[id]
	wall, _ := c.bestWall()
	return ok && sameClock(wall, ms(c.updated)+ahead)
}

// SetVoters sets the other voters and reports whether a majority is known to agree with the local
// wall clock.
func (c *Clock) SetVoters(others []string) (known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	c.voters = 1 + len(others)
	maps.DeleteFunc(c.others, func(id string, _ float64) bool { return !slices.Contains(others, id) })
	return c.confirmed(wallMS(c.wall()))
}

// RecordPeer records a voter's wall time. sent and received are the Elapsed times of the request
// and the response.
func (c *Clock) RecordPeer(id string, wall time.Time, sent, received time.Duration) {
	c.recordOffset(id, wallMS(wall)-ms(sent+received)/2, ms(received-sent))
}

// recordOffset stores a voter's offset, unless it is within uncertainty of the previous value.
func (c *Clock) recordOffset(id string, ahead, uncertainty float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old, ok := c.others[id]; !ok || math.Abs(ahead-old) > uncertainty {
		c.others[id] = ahead
	}
}

// Wall returns the wall time to report to clients.
func (c *Clock) Wall() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	wall, _ := c.bestWall()
	return time.UnixMicro(int64(wall * 1000))
}
