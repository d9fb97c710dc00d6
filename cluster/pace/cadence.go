// Package pace decides when a node writes a snapshot, and slows the writing down, so that
// clients do not notice it and a start has little to apply again.
package pace

import (
	"time"
)

// Cadence decides when a snapshot is due. That depends on how many bytes of entries a
// start would have to apply again.
type Cadence struct {
	// Under load a snapshot is due after half the size of the last one, within these
	// limits. So the bytes written stay in proportion to the state. So does the time for
	// applying entries at a start, which takes a few times as long as reading a snapshot
	// of the same size.
	Least, Most int64
	// If a node has applied almost nothing for some ticks, Idle bytes are enough, but at
	// least a quarter of the last snapshot.
	Idle  int64
	Ticks int
	Tick  time.Duration
	// PerSecond is how many bytes a second of applying counts for at least. The call of a script
	// is short, however long it runs.
	PerSecond int64
}

// Usual is the Cadence of a normal node.
var Usual = Cadence{Least: 32 << 20, Most: 1 << 30, Idle: 8 << 20, Ticks: 3, Tick: time.Second, PerSecond: 8 << 20}

// Trickle is how many bytes a node may apply in a tick and still count as idle.
const Trickle = 64 << 10

// Weight returns how many bytes an entry of this size counts for, if it took so long to apply.
func (c *Cadence) Weight(size int, took time.Duration) int64 {
	return max(int64(size), int64(took.Seconds()*float64(c.PerSecond)))
}

// Enough returns after how many bytes a snapshot is due under load. size is that of the
// last one.
func (c *Cadence) Enough(size int64) int64 { return max(c.Least, min(size/2, c.Most)) }

// Due reports whether a snapshot is due.
func (c *Cadence) Due(behind, size int64, idleTicks int) bool {
	return behind >= c.Enough(size) || idleTicks >= c.Ticks && behind >= max(c.Idle, size/4)
}

// Pressing reports whether a snapshot is due even if other members are writing one.
func (c *Cadence) Pressing(behind, size int64) bool { return behind >= c.Enough(size)*3/2 }
