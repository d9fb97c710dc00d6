package lua

// Limits are what one run may use.
type Limits struct {
	Steps  int // instructions, each about 10 ns
	Memory int // bytes alive at one time
	// StepsHint and MemoryHint end the errors of those limits, to say how they can be raised.
	StepsHint, MemoryHint string
}

// State runs scripts, one after the other. It keeps what was made before Keep, and its stack, so
// that a small script allocates next to nothing. Only one goroutine uses it at a time.
type State struct {
	// Meter counts what the run uses. The tables of a State are made with it.
	Meter *Meter
	// Globals holds the global variables. It begins with Lua's base library.
	Globals *Table
	// Strings is the metatable of all strings, or nil.
	Strings *Table

	limits  Limits
	main    coroutine
	running *coroutine
	script  Function  // the one that Run runs: no script can get hold of it
	calls   []*Call   // one for each Native that has not returned
	natives int       // how many that are
	nested  int       // calls from Go that have not returned
	counts  uint16    // how often the run has counted what is alive
	kept    []*object // what was there at Keep
	objects uint32    // how many of them have a number
	reused  *reused
	kinds   [Userdata + 1]Value // their names

	// ipairsStep is the function that ipairs returns. No table has it, so Keep does not find it, and
	// each run meets it as a new object.
	ipairsStep *object
}

// NewState returns a State with the base library.
func NewState(l Limits) *State {
	s := &State{limits: l, Meter: &Meter{}, reused: &reused{}}
	s.Reset()
	s.Globals = NewTable(s.Meter, 0, 32)
	s.main.state, s.main.status = s, running
	for k := range s.kinds {
		s.kinds[k] = Constant(Kind(k).String())
	}
	s.base()
	s.Keep()
	return s
}

// Changed says whether a run changed a table or a variable that was there at Keep. Then the State
// must not serve another run, or that would find the change.
func (s *State) Changed() bool { return s.Meter.changed }

// Limit sets what each later run may use.
func (s *State) Limit(l Limits) {
	s.limits = l
	s.Reset()
}

// Reset forgets the last run. The next one begins with all its steps and memory.
func (s *State) Reset() {
	changed := s.Meter.changed
	*s.Meter = Meter{
		state: s, steps: int64(s.limits.Steps), bytes: int64(s.limits.Memory), paid: int64(s.limits.Memory),
		objects: s.objects, changed: changed, reused: s.reused,
	}
	clear(s.main.stack[:s.main.high])
	s.main.high, s.main.room, s.main.top, s.main.depth, s.main.open = 0, 0, 0, 0, nil
	s.running, s.natives, s.nested = &s.main, 0, 0
	if o := s.ipairsStep; o != nil {
		o.hash, o.seen = 0, 0
	}
	if s.counts > 0 {
		for _, o := range s.kept {
			o.seen = 0
			if o.fn != nil && o.fn.proto != nil && o.fn.proto.loaded {
				o.fn.proto.seen = 0
			}
		}
		s.counts = 0
	}
}

// Release forgets the last run as Reset does, and keeps none of its memory. A run that made much would
// hold on to it until others overwrite it.
func (s *State) Release() {
	for _, name := range [...]string{"KEYS", "ARGV"} {
		if !s.Globals.GetString(name).IsNil() {
			s.Globals.SetString(name, Value{})
		}
	}
	s.Reset()
	*s.reused = reused{}
	s.calls = nil
	if len(s.main.stack) > first {
		s.main.stack, s.main.frames = nil, nil
	}
}

// Run runs a script with arguments, which it sees as ... The results are valid until the next call
// of the State. An error is an *Error or a Limit.
func (s *State) Run(p *Proto, args ...Value) ([]Value, error) {
	s.script.proto = p
	s.script.self = object{kind: FunctionKind, fn: &s.script}
	return s.Call(Value{ref: &s.script.self}, args...)
}

// Call calls a function, as Run does.
func (s *State) Call(f Value, args ...Value) ([]Value, error) {
	t := &s.main
	at, err := t.invoke(f, -1, args...)
	if err == nil {
		err = s.Meter.over
	}
	if err != nil {
		return nil, err
	}
	return t.stack[at:t.top], nil
}

// newCall returns the Call for the next Native.
func (s *State) newCall() *Call {
	if s.natives == len(s.calls) {
		s.calls = append(s.calls, &Call{Meter: s.Meter})
	}
	s.natives++
	return s.calls[s.natives-1]
}

// Used returns how many steps and bytes the run has taken: the same on all replicas.
func (s *State) Used() (steps, bytes int) {
	return s.limits.Steps - int(s.Meter.steps), int(s.Meter.paid - s.Meter.bytes)
}
