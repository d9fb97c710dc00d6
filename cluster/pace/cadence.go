package pace

import (
	"time"
)

// policy decides when a snapshot is due, based on how many bytes of entries a restart would replay.
type Cadence struct {
	// Under load a snapshot is due after half the size of the previous snapshot, clamped to this
	// range. That keeps both write amplification and replay time proportional to the state.
	// Replaying is a few times slower than loading a snapshot of the same size.
	Least, Most int64
	// After Ticks nearly idle ticks, the threshold drops to Idle bytes or a quarter of the previous
	// snapshot, whichever is larger.
	Idle  int64
	Ticks int
	Tick  time.Duration
	// PerSecond is the minimum weight in bytes of one second of apply time. It accounts for script
	// calls, which are small but may run long.
	PerSecond int64
}

// defaultPolicy is the policy used outside tests.
var Usual = Cadence{Least: 32 << 20, Most: 1 << 30, Idle: 8 << 20, Ticks: 3, Tick: time.Second, PerSecond: 8 << 20}

// maxIdleBytes is how much a node may apply per tick and still count as idle.
const Trickle = 64 << 10

// weight returns how many bytes an entry counts for, given its size and apply time.
func (c *Cadence) Weight(size int, took time.Duration) int64 {
	return max(int64(size), int64(took.Seconds()*float64(c.PerSecond)))
}

// threshold returns the bytes after which a snapshot is due under load. size is the previous
// snapshot's size.
func (c *Cadence) Enough(size int64) int64 { return max(c.Least, min(size/2, c.Most)) }

// due reports whether a snapshot is due.
func (c *Cadence) Due(behind, size int64, idleTicks int) bool {
	return behind >= c.Enough(size) || idleTicks >= c.Ticks && behind >= max(c.Idle, size/4)
}

// urgent reports whether a snapshot is due even while another member is writing its own.
func (c *Cadence) Pressing(behind, size int64) bool { return behind >= c.Enough(size)*3/2 }
