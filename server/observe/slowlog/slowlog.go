// Package slowlog keeps recent slow commands, and the slowest requests with their time by stage,
// with passwords redacted. Callers measure the commands.
package slowlog

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Log is the slow log. It is safe for concurrent use.
type Log struct {
	Threshold *atomic.Int64 // microseconds; 0 logs every command, negative logs none
	MaxLen    *atomic.Int64 // maximum number of entries
	// MaxArgs and MaxArgLen, if both are set, replace the default limits on the arguments of an entry.
	MaxArgs, MaxArgLen *atomic.Int64
	Requests           Requests

	mu      sync.Mutex
	next    int64   // guarded by mu; the next ID
	entries []Entry // guarded by mu; oldest first
}

// Entry is a slow command.
type Entry struct {
	ID   int64
	At   int64 // Unix seconds
	Took int64 // microseconds
	Args []string
	Addr string // client address
	Name string // client name

	ArgCount int // the number of arguments before truncation, including the name

	// Added orders the entries of several nodes. It is in Unix microseconds, and unique in a Log.
	Added int64
}

// New returns an empty log that follows the given variables.
func New(threshold, maxLen *atomic.Int64) *Log { return &Log{Threshold: threshold, MaxLen: maxLen} }

// Slow reports whether took reaches the threshold.
func (l *Log) Slow(took time.Duration) bool {
	threshold := l.Threshold.Load()
	return threshold >= 0 && took.Microseconds() >= threshold
}

// KeepsRequest reports whether a request that finished at the given time belongs in l.Requests.
func (l *Log) KeepsRequest(at time.Time, took time.Duration) bool {
	return l.Slow(took) && l.MaxLen.Load() > 0 && l.Requests.Admits(at, took)
}

// Add assigns e an ID and records it with a truncated, redacted copy of args.
func (l *Log) Add(e Entry, args [][]byte) {
	if e.ArgCount = len(args); l.MaxArgs == nil {
		e.Args = truncate(HideSecrets(args))
	} else {
		e.Args = truncateTo(HideSecrets(args), int(l.MaxArgs.Load()), int(l.MaxArgLen.Load()))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e.ID, e.Added = l.next, time.Now().UnixMicro()
	if n := len(l.entries); n > 0 {
		e.Added = max(e.Added, l.entries[n-1].Added+1)
	}
	l.next++
	l.entries = append(l.entries, e)
	if extra := int64(len(l.entries)) - l.MaxLen.Load(); extra > 0 {
		l.entries = slices.Delete(l.entries, 0, int(extra))
	}
}

// Latest returns the entries, newest first.
func (l *Log) Latest() []Entry {
	l.mu.Lock()
	list := slices.Clone(l.entries)
	l.mu.Unlock()
	slices.Reverse(list)
	return list
}

// Len returns the number of entries.
func (l *Log) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.entries)
}

// Reset removes all entries and requests.
func (l *Log) Reset() {
	l.Requests.Reset()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}

// Default truncation limits for a logged command.
const (
	maxArgs   = 32
	maxArgLen = 128
)

func truncate(args [][]byte) []string { return truncateTo(args, maxArgs, maxArgLen) }

// truncateTo returns a truncated copy of args. See redis/src/slowlog.c:slowlogCreateEntry.
func truncateTo(args [][]byte, maxArgs, maxArgLen int) []string {
	shown := args[:min(len(args), maxArgs)]
	list := make([]string, 0, len(shown))
	for i, a := range shown {
		switch {
		case i == maxArgs-1 && len(args) > maxArgs:
			list = append(list, fmt.Sprintf("... (%d more arguments)", len(args)-maxArgs+1))
		case len(a) > maxArgLen:
			list = append(list, fmt.Sprintf("%s... (%d more bytes)", a[:maxArgLen], len(a)-maxArgLen))
		default:
			list = append(list, string(a))
		}
	}
	return list
}
