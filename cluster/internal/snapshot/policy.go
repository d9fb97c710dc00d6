package snapshot

import (
	"time"
)

// Policy decides when a snapshot is due, based on how many bytes of entries a restart would replay.
type Policy struct {
	// Under load, a snapshot is due once the entries applied since the previous snapshot add up to
	// half its size, clamped to [MinBytes, MaxBytes], but to at least a quarter of it. That bounds
	// write amplification, and keeps replay time proportional to the state. Replaying is a few times
	// slower than loading a snapshot of the same size. Policy.limit describes the exceptions.
	MinBytes, MaxBytes int64
	// The policy is evaluated once per Tick. Once the node has been nearly idle for Ticks
	// consecutive evaluations, the threshold drops to Idle bytes or a sixteenth of the previous
	// snapshot's size, whichever is larger.
	Idle  int64
	Ticks int
	Tick  time.Duration
	// BytesPerSecond converts apply time to bytes: an entry counts as at least this many bytes for each
	// second that it took to apply. This accounts for script calls, which are small but may run
	// long.
	BytesPerSecond int64
}

// defaultPolicy is the policy used outside tests.
var defaultPolicy = Policy{MinBytes: 32 << 20, MaxBytes: 1 << 30, Idle: 8 << 20, Ticks: 3, Tick: time.Second, BytesPerSecond: 8 << 20}

// idleBytes returns how much a node may apply per tick and still count as idle. At that rate, a
// large state is written at most every 128 ticks.
func idleBytes(size int64) int64 { return max(64<<10, min(size/2048, 1<<20)) }

// weight returns how many bytes an entry counts for, given its size and apply time.
func (c *Policy) weight(size int, took time.Duration) int64 {
	return max(int64(size), int64(took.Seconds()*float64(c.BytesPerSecond)))
}

// threshold returns the bytes after which a snapshot is due under load. size is the previous
// snapshot's size.
func (c *Policy) threshold(size int64) int64 {
	return max(c.MinBytes, min(size/2, c.MaxBytes), size/4)
}

// logGrowth describes the entries applied since the previous snapshot, in bytes.
type logGrowth struct {
	size     int64 // the previous snapshot's size
	weight   int64 // the entries, as computed by Policy.weight
	slow     int64 // the part of weight that stands for apply time, beyond the size of the entries
	live     int64 // the growth of the data, up to the size of the entries
	large    int64 // the entries that consist of large values
	imported int64 // the entries that hold steps of an import
	chunks   int64 // the buffered chunks of incomplete proposals
}

const (
	// largeCommand is the average size of a command from which an entry consists of large values.
	largeCommand = 2 << 10
	// cheapFactor times MinBytes is the lowest limit for entries that are live data or large values.
	cheapFactor = 8
)

// limit returns the weight at which a snapshot is due under load. It exceeds the threshold when a
// snapshot would gain little: it cannot free live data or buffered chunks, and large values replay
// at the speed of a copy. The data that an import adds does not count below MaxBytes: its keys are
// sorted, so they replay quickly, and a snapshot follows anyway when the import ends.
func (c *Policy) limit(b logGrowth) int64 {
	threshold, cheap := c.threshold(b.size), cheapFactor*c.MinBytes
	live := min(b.live, cheap-threshold)
	large := min(b.large, cheap-threshold)
	return min(threshold+max(live, large, min(b.live, b.imported))+b.chunks, max(threshold, c.MaxBytes))
}

// due reports whether a snapshot is due.
func (c *Policy) due(b logGrowth, idleTicks int) bool {
	return b.weight >= c.limit(b) || c.dueForSlowEntries(b) || idleTicks >= c.Ticks && b.weight >= max(c.Idle, b.size/16)
}

// dueForSlowEntries reports whether a snapshot is due because the entries take far longer to replay than the state
// takes to write. MinBytes alone would let a node with hardly any data replay four seconds of scripts.
func (c *Policy) dueForSlowEntries(b logGrowth) bool {
	return b.slow > max(c.MinBytes/4, 4*(b.size+b.live+b.chunks))
}

// dueForColdFiles reports whether a snapshot is due because it frees much more than it writes. Under load it must also
// free a good part of the cold data, which keeps snapshots rare.
func (c *Policy) dueForColdFiles(u usage, idleTicks int) bool {
	if idleTicks >= c.Ticks {
		return u.coldGarbage() >= max(c.Idle, u.nextFile()/4)
	}
	return u.coldGarbage() >= max(c.MinBytes, 2*u.nextFile(), u.cold/8)
}

// urgent reports whether a snapshot is due even while another member is writing its own.
func (c *Policy) urgent(b logGrowth) bool { return b.weight >= c.limit(b)*3/2 }

// quietPeriod is how long there must be no writes before clients are considered to have stopped
// writing. Clients under steady load write more often than this.
const quietPeriod = 50 * time.Millisecond

// A bulk load has ended once the data has grown by bulkBytes since the previous snapshot and there
// have been no writes for bulkQuietPeriod. Replaying bulkBytes of small values takes seconds.
const (
	bulkBytes       = 128 << 20
	bulkQuietPeriod = time.Second
)

// quietDetector detects that clients have stopped writing, which makes throttling pointless. The
// zero value is ready for use by one goroutine.
type quietDetector struct {
	applied int64
	since   time.Time // when applied last changed
}

// quiet reports whether the count of applied writes has been unchanged for period.
func (l *quietDetector) quiet(applied int64, now time.Time, period time.Duration) bool {
	if l.since.IsZero() || applied != l.applied {
		l.applied, l.since = applied, now
	}
	return now.Sub(l.since) >= period
}
