package lua

import "math"

// marker traverses everything a script can reach, like the mark phase of a garbage collector. The
// result is the same on all replicas.
type marker struct {
	mark     uint16 // stamped on visited objects
	bytes    int64
	worklist []*object // objects not yet scanned

	keep bool
	all  []*object // every visited object, if keep is set
}

// liveBytes returns the script's live memory. It includes the allocations of running Natives, but
// not the pending allocation of wanted bytes.
func (s *State) liveBytes(wanted int64) int64 {
	m := s.Meter
	c := s.mark()
	if s.running.inNative() {
		c.bytes += m.granted - m.bytes - m.nativeStart - wanted
	}
	return c.bytes + m.suspendedBytes
}

func (s *State) mark() *marker {
	if s.recounts++; s.recounts == 0 {
		s.Meter.err = LimitError("script fills its memory too often")
	}
	c := &marker{mark: s.recounts}
	s.visit(c)
	return c
}

// SetBaseline makes all current objects the baseline, which is the initial state shared by every
// future run. It then starts a new run.
func (s *State) SetBaseline() {
	limits := s.limits
	s.limits.Steps, s.baseline = 1<<62, nil
	s.Reset()
	s.recounts = math.MaxUint16 // objects from earlier runs may still carry low marks
	c := &marker{mark: s.recounts, keep: true}
	s.visit(c)
	for _, o := range c.all {
		switch {
		case o.kind == String:
			o.hash = hashText(o.text) // otherwise the first run to need the hash would be charged for it
		case o.table != nil:
			o.table.baseline = true
			o.table.internKeys()
		case o.fn != nil:
			for _, u := range o.fn.upvalues {
				u.baseline = true
			}
		}
		if o.kind != String {
			s.Meter.objectID(o)
		}
	}
	s.baseline, s.objects, s.limits = c.all, s.Meter.objects, limits
	s.reused = &reused{} // the old cache is now part of the baseline
	s.Meter.changed = false
	s.Reset()
}

// A Baseline is the outcome of SetBaseline.
type Baseline struct {
	all     []*object
	objects uint32
}

// Baseline returns the current baseline.
func (s *State) Baseline() Baseline { return Baseline{s.baseline, s.objects} }

// UseBaseline returns to an earlier baseline of s, and starts a new run. No run may have Changed it, and the
// caller must make the same objects reachable from Globals as before.
func (s *State) UseBaseline(b Baseline) {
	s.Reset() // clears the marks on the current baseline
	s.baseline, s.objects = b.all, b.objects
	s.Reset()
}

func (s *State) visit(c *marker) {
	c.value(TableOf(s.Globals))
	if s.Strings != nil {
		c.value(TableOf(s.Strings))
	}
	c.stack(&s.main)
	if s.running != &s.main {
		c.value(Value{ref: &s.running.self})
	}
	for _, call := range s.calls[:s.natives] {
		c.values(call.results)
		clear(call.results[len(call.results):cap(call.results)])
	}
	clear(s.calls[s.natives:]) // drop values left by Natives that have returned
	s.calls = s.calls[:s.natives]
	for n := len(c.worklist); n > 0; n = len(c.worklist) {
		if s.Meter.Step(4) != nil {
			return
		}
		o := c.worklist[n-1]
		c.worklist = c.worklist[:n-1]
		switch {
		case o.table != nil:
			s.Meter.Step((len(o.table.array) + len(o.table.nodes)) / 4)
			c.table(o.table)
		case o.fn != nil:
			c.function(o.fn)
		case o.co != nil:
			s.Meter.Step(o.co.high / 4)
			c.bytes += int64(len(o.co.frames) * frameSize)
			c.stack(o.co)
		}
	}
}

func (c *marker) value(v Value) {
	o := v.ref
	if o == nil || o.shared || o.seen == c.mark {
		return
	}
	o.seen = c.mark
	if c.keep {
		c.all = append(c.all, o)
	}
	if o.kind == String {
		c.bytes += int64(textSize + len(o.text))
		return
	}
	c.worklist = append(c.worklist, o)
}

func (c *marker) values(list []Value) {
	for _, v := range list {
		c.value(v)
	}
}

func (c *marker) table(t *Table) {
	c.bytes += int64(t.size())
	if t.Meta != nil {
		c.value(TableOf(t.Meta))
	}
	c.values(t.array)
	for i := range t.nodes {
		c.value(t.nodes[i].key)
		c.value(t.nodes[i].value)
	}
}

func (c *marker) function(f *Function) {
	c.bytes += int64(functionSize + 8*len(f.upvalues))
	c.values(f.holds)
	for _, u := range f.upvalues {
		c.bytes += upvalueSize
		c.value(*u.value)
		if t := u.owner; t != nil && t != &t.state.main {
			c.value(Value{ref: &t.self})
		}
	}
	if p := f.proto; p != nil && p.loaded && p.seen != c.mark {
		p.seen = c.mark
		c.bytes += int64(p.Size())
	}
}

// stack marks a coroutine's live values and clears the stale slots above them.
func (c *marker) stack(t *coroutine) {
	c.bytes += int64(coroutineSize + max(0, t.charged-initialStack)*valueSize)
	end := t.top
	if t.depth > 0 {
		end = max(end, t.frames[t.depth-1].end)
	}
	end = min(end, t.high)
	clear(t.stack[end:t.high])
	for i := t.depth; i < len(t.frames); i++ {
		t.frames[i].fn = nil
	}
	c.values(t.stack[:end])
	c.value(t.body)
}
