package lua

import "math"

// census goes through all that a script can reach. All replicas find the same.
type census struct {
	mark  uint16 // of the objects that it has seen
	bytes int64
	found []*object // whose values were not looked at yet

	keep bool
	all  []*object // if keep is set
}

// alive returns how many bytes the script uses. That includes what Natives have allocated, but for
// the last bytes, which the running one is asking for.
func (s *State) alive(wanted int64) int64 {
	m := s.Meter
	c := s.census()
	if s.running.inNative() {
		c.bytes += m.paid - m.bytes - m.began - wanted
	}
	return c.bytes + m.waiting
}

func (s *State) census() *census {
	if s.counts++; s.counts == 0 {
		s.Meter.over = Limit("script fills its memory too often")
	}
	c := &census{mark: s.counts}
	s.visit(c)
	return c
}

// Keep says that all that there is now belongs to every run to come. It begins such a run.
func (s *State) Keep() {
	limits := s.limits
	s.limits.Steps, s.kept = 1<<62, nil
	s.Reset()
	s.counts = math.MaxUint16 // what an earlier run has made may still have the low marks of its counts
	c := &census{mark: s.counts, keep: true}
	s.visit(c)
	for _, o := range c.all {
		switch {
		case o.kind == String:
			o.hash = hashText(o.text) // or the first run that needs it would pay for it
		case o.table != nil:
			o.table.kept = true
			o.table.useKnown()
		case o.fn != nil:
			for _, u := range o.fn.upvalues {
				u.kept = true
			}
		}
		if o.kind != String {
			s.Meter.number(o)
		}
	}
	s.kept, s.objects, s.limits = c.all, s.Meter.objects, limits
	s.reused = &reused{} // the old one is in use for good
	s.Meter.changed = false
	s.Reset()
}

func (s *State) visit(c *census) {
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
	clear(s.calls[s.natives:]) // with what Natives that have returned left in them
	s.calls = s.calls[:s.natives]
	for n := len(c.found); n > 0; n = len(c.found) {
		if s.Meter.Step(4) != nil {
			return
		}
		o := c.found[n-1]
		c.found = c.found[:n-1]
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

func (c *census) value(v Value) {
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
	c.found = append(c.found, o)
}

func (c *census) values(list []Value) {
	for _, v := range list {
		c.value(v)
	}
}

func (c *census) table(t *Table) {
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

func (c *census) function(f *Function) {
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

// stack looks at the values of a coroutine, and forgets what has been left behind above them.
func (c *census) stack(t *coroutine) {
	c.bytes += int64(coroutineSize + max(0, t.room-first)*valueSize)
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
