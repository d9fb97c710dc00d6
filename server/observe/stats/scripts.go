package stats

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// Limits on the record of scripts that have seen only one group.
const (
	maxPartialScripts = 16
	partialScriptAge  = 24 * time.Hour
)

// A PartialScript is a script or function that has asked for all keys, and has seen only those of its group.
type PartialScript struct {
	Name    string // the SHA-1 of a script, or the name of a function
	Command string // the latest such command, for example SCAN
	Calls   int64
	Last    time.Time
}

// PartialScripts records the PartialScript values that ran most recently. It is safe for concurrent use.
type PartialScripts struct {
	mu     sync.Mutex
	byName map[string]PartialScript // guarded by mu
}

// Add records a call. If the record is full, the script that has not run for the longest time is dropped.
func (p *PartialScripts) Add(name, command string, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byName == nil {
		p.byName = map[string]PartialScript{}
	}
	old, known := p.byName[name]
	if !known && len(p.byName) == maxPartialScripts {
		oldest := slices.MinFunc(slices.Collect(maps.Values(p.byName)), func(a, b PartialScript) int { return a.Last.Compare(b.Last) })
		delete(p.byName, oldest.Name)
	}
	p.byName[name] = PartialScript{Name: name, Command: command, Calls: old.Calls + 1, Last: now}
}

// Recent returns the scripts that have run within a day, sorted by name.
func (p *PartialScripts) Recent(now time.Time) (recent []PartialScript) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(p.byName)) {
		if s := p.byName[name]; now.Sub(s.Last) < partialScriptAge {
			recent = append(recent, s)
		}
	}
	return recent
}

func (p *PartialScripts) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.byName = nil
}
