package stats

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
)

// Command holds the cumulative counters of one command or subcommand.
type Command struct {
	Write bool // the command may modify data

	name      string    // lower case, such as "client|list"
	container string    // the top-level command's name
	took      histogram // histogram of call durations
	nanos     atomic.Int64
	rejected  atomic.Int64 // rejected before execution
	failed    atomic.Int64 // replied with an error
	base      Usage        // guarded by commands.mu; values at the last reset
}

// Ran records n calls, each of duration took.
func (c *Command) Ran(n int, took time.Duration) {
	c.took[bucketOf(took)].Add(int64(n))
	c.nanos.Add(int64(n) * int64(took))
}

// Failed counts a call that replied with an error.
func (c *Command) Failed() { c.failed.Add(1) }

// Rejected counts a call that was rejected before execution.
func (c *Command) Rejected() { c.rejected.Add(1) }

// Usage is a snapshot of one command's counters.
type Usage struct {
	Name                           string // lower case, such as "client|list"
	Calls, Nanos, Rejected, Failed int64
	Took                           Histogram
}

func (c *Command) read() Usage {
	u := Usage{Name: c.name, Nanos: c.nanos.Load(), Rejected: c.rejected.Load(), Failed: c.failed.Load()}
	for i := range c.took {
		u.Took[i] = c.took[i].Load()
		u.Calls += u.Took[i]
	}
	return u
}

func (u *Usage) subtract(base *Usage) {
	u.Calls, u.Nanos = u.Calls-base.Calls, u.Nanos-base.Nanos
	u.Rejected, u.Failed = u.Rejected-base.Rejected, u.Failed-base.Failed
	for i := range u.Took {
		u.Took[i] -= base.Took[i]
	}
}

// commands holds the counters of the commands seen so far.
type commands struct {
	byDecl sync.Map // *spec.Command → *Command; a lock-free cache of byName

	mu     sync.Mutex
	byName map[string]*Command // guarded by mu
}

// Of returns the counters for a command declaration.
func (s *Stats) Of(decl *spec.Command) *Command {
	if c, ok := s.commands.byDecl.Load(decl); ok {
		return c.(*Command)
	}
	return s.commands.add(decl)
}

func (l *commands) add(decl *spec.Command) *Command {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := decl.FullName()
	c := l.byName[name]
	if c == nil {
		container, _, _ := strings.Cut(name, "|")
		c = &Command{name: name, container: container, Write: decl.Kind == spec.Write}
		if l.byName == nil {
			l.byName = make(map[string]*Command)
		}
		l.byName[name] = c
	}
	l.byDecl.Store(decl, c)
	return c
}

// sortedLocked returns the commands sorted by name.
func (l *commands) sortedLocked() []*Command {
	return slices.SortedFunc(maps.Values(l.byName), func(a, b *Command) int { return cmp.Compare(a.name, b.name) })
}

func (l *commands) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.byName {
		c.base = c.read()
	}
}

// Usage returns each command's counters since the last Reset, sorted by name. Unused commands are
// omitted.
func (s *Stats) Usage() []Usage {
	l := &s.commands
	l.mu.Lock()
	defer l.mu.Unlock()
	var list []Usage
	for _, c := range l.sortedLocked() {
		n := c.read()
		n.subtract(&c.base)
		if n.Calls != 0 || n.Rejected != 0 || n.Failed != 0 {
			list = append(list, n)
		}
	}
	return list
}

// Calls invokes fn with the lower-case name and cumulative call count of each command that has run.
// Subcommands count toward their parent command.
func (s *Stats) Calls(fn func(name string, calls int64)) {
	for _, t := range s.Totals() {
		if t.Took.Count > 0 {
			fn(t.Name, t.Took.Count)
		}
	}
}
