// Package latency records latency spikes for the LATENCY command. Callers measure the events.
package latency

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Event names, as in Redis.
const (
	Command     = "command"          // a command without the fast flag
	FastCommand = "fast-command"     // a command with the fast flag
	DiskWrite   = "aof-fsync-always" // a write and sync of this node's log
)

// Events for the time that commands wait before they execute. Redis has no such waits.
const (
	Queue       = "raft-queue"       // a write waited for its log entry to be proposed
	Forward     = "raft-forward"     // a forwarded write waited for its commit
	Replication = "raft-replication" // a write waited for followers
	ReadQuorum  = "raft-read-quorum" // a read waited for its barrier
)

// Monitor keeps the recent spikes of each event. It is safe for concurrent use.
type Monitor struct {
	// Threshold is the minimum duration of a spike in milliseconds; 0 disables recording.
	Threshold *atomic.Int64

	mu     sync.Mutex
	events map[string]*Event // guarded by mu
}

// Event is the spike history of one kind of event.
type Event struct {
	Name   string
	Worst  int64   // milliseconds, since startup or Reset
	Spikes []Spike // oldest first; never empty
}

// Spike is the longest duration of an event within one second.
type Spike struct {
	At   int64 // Unix seconds
	Took int64 // milliseconds
}

// maxSpikes is the history length per event, as in Redis.
const maxSpikes = 160

// NewMonitor returns a Monitor that follows the given threshold.
func NewMonitor(threshold *atomic.Int64) *Monitor { return &Monitor{Threshold: threshold} }

// IsSpike reports whether took reaches the threshold.
func (m *Monitor) IsSpike(took time.Duration) bool {
	threshold := m.Threshold.Load()
	return threshold > 0 && took.Milliseconds() >= threshold
}

// Observe records an event if it reaches the threshold. Otherwise it costs one atomic load.
func (m *Monitor) Observe(event string, took time.Duration) {
	if m.IsSpike(took) {
		m.add(event, Spike{time.Now().Unix(), took.Milliseconds()})
	}
}

func (m *Monitor) add(event string, s Spike) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.events[event]
	if e == nil {
		e = &Event{Name: event}
		if m.events == nil {
			m.events = make(map[string]*Event)
		}
		m.events[event] = e
	}
	e.Worst = max(e.Worst, s.Took)
	if n := len(e.Spikes); n > 0 && e.Spikes[n-1].At == s.At {
		e.Spikes[n-1].Took = max(e.Spikes[n-1].Took, s.Took)
		return
	}
	if len(e.Spikes) == maxSpikes {
		e.Spikes = slices.Delete(e.Spikes, 0, 1)
	}
	e.Spikes = append(e.Spikes, s)
}

// Events returns all events that have spikes, sorted by name.
func (m *Monitor) Events() []Event {
	m.mu.Lock()
	defer m.mu.Unlock()
	var all []Event
	for _, e := range m.events {
		all = append(all, e.clone())
	}
	slices.SortFunc(all, func(a, b Event) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Event returns the named event. ok is false if it has no spikes.
func (m *Monitor) Event(name string) (e Event, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := m.events[name]
	if found == nil {
		return e, false
	}
	return found.clone(), true
}

func (e *Event) clone() Event { return Event{e.Name, e.Worst, slices.Clone(e.Spikes)} }

// Reset clears the named events, or all events if no name is given, and returns how many it
// cleared.
func (m *Monitor) Reset(names ...string) (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for event := range m.events {
		if len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, event) }) {
			delete(m.events, event)
			n++
		}
	}
	return n
}
