package lua

// Limits bound a single run.
type Limits struct {
	Steps  int // instructions, each about 10 ns
	Memory int // live bytes
	// StepsHint and MemoryHint are appended to the limit errors to explain how to raise the limit.
	StepsHint, MemoryHint string
	// HostSteps are available in addition to Steps, but only within Meter.InHost.
	HostSteps int
	// Heap, if set, is asked before the run allocates another megabyte or more.
	Heap Heap
}

// A Heap is the memory of the process.
type Heap interface {
	// Allocate reports whether n more bytes fit.
	Allocate(n int) bool
	// CanParse reports whether a parser may take n bytes for a moment.
	CanParse(n int) bool
}

// State runs scripts one at a time. It retains its stack and the objects created before
// SetBaseline, so small scripts allocate almost nothing. It is not safe for concurrent use.
type State struct {
	// Meter tracks the current run. The State's tables must be created with it.
	Meter *Meter
	// Globals holds the global variables, initially Lua's base library.
	Globals *Table
	// Strings is the metatable of all strings, or nil.
	Strings *Table

	limits   Limits
	main     coroutine
	running  *coroutine
	script   Function  // reused by Run; scripts cannot obtain a reference to it
	calls    []*Call   // one per active Native
	natives  int       // number of active Natives
	nested   int       // depth of nested calls from Go into Lua
	recounts uint16    // live memory recounts in this run
	baseline []*object // objects shared by all runs (see SetBaseline)
	objects  uint32    // object IDs used by the baseline
	reused   *reused
	kinds    [Userdata + 1]Value // type names

	// ipairsStep is the iterator returned by ipairs. No table refers to it, so it is not in the
	// baseline and must be reset for each run.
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
	s.installBaseLibrary()
	s.SetBaseline()
	return s
}

// Changed reports whether a run modified a table or variable that is shared by all runs (see
// SetBaseline). If so, the State must be discarded, or later runs would see the change.
func (s *State) Changed() bool { return s.Meter.changed }

// SetLimits sets the limits of later runs.
func (s *State) SetLimits(l Limits) {
	s.limits = l
	s.Reset()
}

// Reset discards the last run and restores the full step and memory budgets.
func (s *State) Reset() {
	changed := s.Meter.changed
	*s.Meter = Meter{
		state: s, steps: int64(s.limits.Steps), bytes: int64(s.limits.Memory), granted: int64(s.limits.Memory),
		objects: s.objects, changed: changed, reused: s.reused,
	}
	clear(s.main.stack[:s.main.high])
	s.main.high, s.main.charged, s.main.top, s.main.depth, s.main.open = 0, 0, 0, 0, nil
	s.running, s.natives, s.nested = &s.main, 0, 0
	if o := s.ipairsStep; o != nil {
		o.hash, o.seen = 0, 0
	}
	if s.recounts > 0 {
		for _, o := range s.baseline {
			o.seen = 0
			if o.fn != nil && o.fn.proto != nil && o.fn.proto.loaded {
				o.fn.proto.seen = 0
			}
		}
		s.recounts = 0
	}
}

// Release is like Reset but also frees the last run's memory, which would otherwise stay reachable
// until later runs overwrite it.
func (s *State) Release() {
	for _, name := range [...]string{"KEYS", "ARGV"} {
		if !s.Globals.GetString(name).IsNil() {
			s.Globals.SetString(name, Value{})
		}
	}
	s.Reset()
	*s.reused = reused{}
	s.calls = nil
	if len(s.main.stack) > initialStack {
		s.main.stack, s.main.frames = nil, nil
	}
}

// Run runs a script, passing args as "...". The results are valid until the State is next used. The
// error is an *Error or a LimitError.
func (s *State) Run(p *Proto, args ...Value) ([]Value, error) {
	s.script.proto = p
	s.script.self = object{kind: FunctionKind, fn: &s.script}
	return s.Call(Value{ref: &s.script.self}, args...)
}

// Call is like Run for a function value.
func (s *State) Call(f Value, args ...Value) ([]Value, error) {
	t := &s.main
	at, err := t.invoke(f, -1, args...)
	if err == nil {
		err = s.Meter.err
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

// Used returns the steps and bytes consumed by the run, which are the same on all replicas.
func (s *State) Used() (steps, bytes int) {
	return s.limits.Steps - int(s.Meter.steps-s.Meter.hostSteps), int(s.Meter.granted - s.Meter.bytes)
}
