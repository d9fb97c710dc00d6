package lua

import "strconv"

// Limit is the error of a script that has reached a limit. No pcall can catch it.
type Limit string

func (l Limit) Error() string { return string(l) }

// Meter counts what a script uses. All replicas count the same.
type Meter struct {
	// Random is the state of math.random. Whoever runs a script sets it after Reset, to what is new each
	// time and the same on all replicas.
	Random uint64

	steps int64 // left
	bytes int64 // left until what is alive is counted
	over  error // the first limit that was reached
	state *State

	objects uint32 // made so far: where C has an address, we have a number
	changed bool   // something that was there at Keep

	reused  *reused
	strings int // of reused that the run has taken
	lists   int

	// What a Native has allocated may be out of reach until it returns, and is alive all the same.
	paid    int64 // all bytes that there were so far, so that paid-bytes is what was allocated
	began   int64 // what was allocated when the running Native began
	waiting int64 // allocated by Natives that wait for a function they have called
}

// Step pays for work of n instructions. Work that takes longer for longer input pays in advance: a
// step is about 10 ns.
func (m *Meter) Step(n int) error {
	if m.steps -= int64(n); m.steps < 0 && m.over == nil {
		m.over = Limit("script takes more than " + thousands(m.limits().Steps) + " steps" + m.limits().StepsHint)
	}
	return m.over
}

// StepsLeft returns how many more steps the script may take.
func (m *Meter) StepsLeft() int { return int(m.steps) }

// What takes longer than an instruction, in steps. The next Step notices if they were the last.
const (
	allocationCost = 5
	nativeCost     = 3
)

// Allocate pays for memory before it is taken.
func (m *Meter) Allocate(bytes int) error {
	m.steps -= allocationCost
	if m.bytes -= int64(bytes); m.bytes < 0 && m.over == nil {
		m.count(int64(bytes))
	}
	return m.over
}

func (m *Meter) limits() (l Limits) {
	if m.state != nil {
		l = m.state.limits
	}
	return l
}

// thousands writes a number as people read it.
func thousands(n int) string {
	text := strconv.Itoa(n)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// count finds out how much is alive when all bytes have been given away. What scripts have dropped is
// free again.
func (m *Meter) count(wanted int64) {
	limit := int64(0)
	alive := wanted
	if m.state != nil {
		limit = int64(m.state.limits.Memory)
		alive += m.state.alive(wanted)
	}
	if alive > limit {
		if m.over == nil {
			m.over = Limit("script takes more than " + strconv.Itoa(m.limits().Memory>>20) + " MB of memory" + m.limits().MemoryHint)
		}
		return
	}
	// A quarter more at least, or a script near its limit would do nothing but count.
	left := max(limit-alive, limit/4)
	m.paid += left - m.bytes
	m.bytes = left
}

// wait notes what the running Native has allocated before it calls a function.
func (m *Meter) wait(t *coroutine) (own int64) {
	if t.inNative() {
		own = m.paid - m.bytes - m.began
		m.waiting += own
	}
	return own
}

// goOn is the end of wait.
func (m *Meter) goOn(own int64) {
	m.waiting -= own
	m.began = m.paid - m.bytes - own
}

// Change says that a library keeps something that no later run may find: see State.Changed.
func (m *Meter) Change() { m.changed = true }

// Text pays for a new string: its memory, and the time to write it.
func (m *Meter) Text(bytes int) error {
	if err := m.Step(bytes / 64); err != nil {
		return err
	}
	return m.Allocate(bytes + textSize)
}

// textSize is what a string takes besides its bytes.
const textSize = 64

// number returns the number of an object, which scripts see as its address.
func (m *Meter) number(o *object) uint32 {
	if o.hash == 0 {
		m.objects++
		o.hash = m.objects
	}
	return o.hash
}

// Convert is ToNumber, and pays for what takes long.
func (m *Meter) Convert(v Value) (n float64, ok bool) {
	if s, is := v.Text(); is && len(s) > longText && m.Step(len(s)/4) != nil {
		return 0, false
	}
	return v.ToNumber()
}

// compares pays for comparing two values.
func (m *Meter) compares(a, b Value) {
	if a.Kind() == String && b.Kind() == String {
		m.Step(min(len(a.ref.text), len(b.ref.text)) / longText)
	}
}

// longText is how long a string may be that costs nothing to compare or to convert.
const longText = 64
