package lua

import "strconv"

// LimitError is the error of a script that exceeded a limit. pcall cannot catch it.
type LimitError string

func (l LimitError) Error() string { return string(l) }

// Meter tracks a script's steps and memory. The counts are the same on all replicas.
type Meter struct {
	// Random is the state of math.random. After Reset, the caller must seed it with a value that is
	// unique to the run and identical on all replicas.
	Random uint64

	steps     int64 // remaining
	hostSteps int64 // spent of Limits.HostSteps
	bytes     int64 // bytes that may be allocated before live memory is measured again
	err       error // first limit exceeded
	state     *State

	sinceHeap int // bytes allocated since Limits.Heap was last asked

	objects uint32 // last object ID assigned; IDs stand in for C addresses
	changed bool   // the run modified a shared object (see State.SetBaseline)

	reused  *reused
	strings int // recycled strings used by this run
	lists   int

	// A Native's allocations count as live until it returns, even if the script cannot reach them.
	granted        int64 // total bytes granted; granted-bytes is the amount allocated
	nativeStart    int64 // amount allocated when the running Native started
	suspendedBytes int64 // allocated by Natives that are waiting on a call
}

// Step charges n steps of about 10 ns each. Work that scales with its input must be charged in
// advance.
func (m *Meter) Step(n int) error {
	if m.steps -= int64(n); m.steps < 0 && m.err == nil {
		m.err = LimitError("script takes more than " + thousands(m.limits().Steps) + " steps" + m.limits().StepsHint)
	}
	return m.err
}

// StepsLeft returns the remaining step budget.
func (m *Meter) StepsLeft() int { return int(m.steps) }

// InHost runs fn, and charges its steps to Limits.HostSteps until those are spent.
func (m *Meter) InHost(fn func() error) error {
	own := m.steps
	extra := int64(m.limits().HostSteps) - m.hostSteps
	m.steps += extra
	err := fn()
	unused := max(m.steps-own, 0)
	m.steps, m.hostSteps = m.steps-unused, m.hostSteps+extra-unused
	return err
}

// Fixed costs in steps. If one of them exceeds the budget, the next call to Step reports it.
const (
	allocationCost = 5
	nativeCost     = 3
)

// Allocate charges for memory. Call it before allocating.
func (m *Meter) Allocate(bytes int) error {
	m.steps -= allocationCost
	if m.bytes -= int64(bytes); m.bytes < 0 && m.err == nil {
		m.recount(int64(bytes))
	}
	if m.sinceHeap += bytes; m.sinceHeap > heapInterval {
		m.askHeap()
	}
	return m.err
}

// LowerMemory lowers the memory limit for the rest of the run, unless it is already lower. hint replaces
// Limits.MemoryHint.
func (m *Meter) LowerMemory(limit int, hint string) {
	if l := &m.state.limits; limit < l.Memory {
		less := int64(l.Memory - limit)
		m.bytes, m.granted, l.Memory, l.MemoryHint = m.bytes-less, m.granted-less, limit, hint
	}
}

const heapInterval = 1 << 20

// ErrHeap is the error of a script for which the node has no memory.
const ErrHeap LimitError = "script needs more memory than a node has free (see memory_limit in INFO)"

// CheckParser ends the run unless the node has memory for a parser, such as the stack of a pattern match. That memory does
// not count against Limits.Memory.
func (m *Meter) CheckParser(bytes int) error {
	if heap := m.limits().Heap; m.err == nil && heap != nil && !heap.CanParse(bytes) {
		m.err = ErrHeap
	}
	return m.err
}

func (m *Meter) askHeap() {
	if heap := m.limits().Heap; m.err == nil && heap != nil && !heap.Allocate(m.sinceHeap) {
		m.err = ErrHeap
	}
	m.sinceHeap = 0
}

func (m *Meter) limits() (l Limits) {
	if m.state != nil {
		l = m.state.limits
	}
	return l
}

// thousands formats n with thousands separators.
func thousands(n int) string {
	text := strconv.Itoa(n)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// recount runs when the byte budget is spent. It measures live memory and refunds the bytes that
// the script no longer references.
func (m *Meter) recount(wanted int64) {
	limit := int64(0)
	alive := wanted
	if m.state != nil {
		limit = int64(m.state.limits.Memory)
		alive += m.state.liveBytes(wanted)
	}
	if alive > limit {
		if m.err == nil {
			m.err = LimitError("script takes more than " + strconv.Itoa(m.limits().Memory>>20) + " MB of memory" + m.limits().MemoryHint)
		}
		return
	}
	// Grant at least a quarter of the limit, or a script near its limit would recount constantly.
	left := max(limit-alive, limit/4)
	m.granted += left - m.bytes
	m.bytes = left
}

// suspendNative records the running Native's allocations before it calls a function.
func (m *Meter) suspendNative(t *coroutine) (own int64) {
	if t.inNative() {
		own = m.granted - m.bytes - m.nativeStart
		m.suspendedBytes += own
	}
	return own
}

// resumeNative undoes suspendNative.
func (m *Meter) resumeNative(own int64) {
	m.suspendedBytes -= own
	m.nativeStart = m.granted - m.bytes - own
}

// MarkChanged records that library state changed in a way that later runs must not see (see
// State.Changed).
func (m *Meter) MarkChanged() { m.changed = true }

// Text charges for the memory and steps needed to create a string of the given length.
func (m *Meter) Text(bytes int) error {
	if err := m.Step(bytes / 64); err != nil {
		return err
	}
	return m.Allocate(bytes + textSize)
}

// textSize is the memory overhead of a string.
const textSize = 64

// objectID returns the ID that scripts see as o's address, assigning one if necessary.
func (m *Meter) objectID(o *object) uint32 {
	if o.hash == 0 {
		m.objects++
		o.hash = m.objects
	}
	return o.hash
}

// Convert is like Value.ToNumber but charges for long strings.
func (m *Meter) Convert(v Value) (n float64, ok bool) {
	if s, is := v.Text(); is && len(s) > longText && m.Step(len(s)/4) != nil {
		return 0, false
	}
	return v.ToNumber()
}

// chargeCompare charges for comparing a and b.
func (m *Meter) chargeCompare(a, b Value) {
	if a.Kind() == String && b.Kind() == String {
		m.Step(min(len(a.ref.text), len(b.ref.text)) / longText)
	}
}

// longText is the maximum length of a string that can be compared or converted without a charge.
const longText = 64
