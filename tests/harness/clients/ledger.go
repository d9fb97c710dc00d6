//go:build linux

package clients

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
)

// The Redisson objects of a LockTrial.
var (
	lockKinds = []string{"RLock", "RFencedLock", "RSemaphore", "RSemaphore-no-retry", "RPermitExpirableSemaphore"}
	taskKinds = []string{"RBlockingQueue", "RReliableTopic", "RExecutorService"}
	// unsafeKinds break their promise with any server when a reply is lost, so they are only counted. Redisson
	// resends the release of a permit, and trims a topic's stream without regard to unacknowledged messages.
	unsafeKinds = []string{"RSemaphore", "RReliableTopic"}
)

// hold is an interval in which a client had a lock whose lease had not ended.
type hold struct {
	from, until int64 // nanoseconds on the program's clock
	token       int64 // 0 if the lock has no fencing tokens
}

// lockName identifies a lock.
type lockName struct{ kind, key string }

// task identifies a task.
type task struct {
	kind string
	id   int
}

// ledger collects what the program of a LockTrial reports. It is safe for concurrent use.
type ledger struct {
	mu    sync.Mutex
	lines []byte
	holds map[lockName][]hold
	held  map[string]int // number of holds, by kind
	sent  map[task]bool  // acknowledged to the producer
	done  map[task]int   // number of executions
}

func newLedger() *ledger {
	return &ledger{holds: map[lockName][]hold{}, held: map[string]int{}, sent: map[task]bool{}, done: map[task]int{}}
}

// record adds a line. Lines other than these only go into the transcript:
//
//	held KIND KEY FROM UNTIL TOKEN
//	sent KIND ID
//	done KIND ID
func (l *ledger) record(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = fmt.Appendln(l.lines, line)
	scans := func(format string, into ...any) bool {
		_, err := fmt.Sscanf(line, format, into...)
		return err == nil
	}
	var name lockName
	var h hold
	var t task
	switch {
	case scans("held %s %s %d %d %d", &name.kind, &name.key, &h.from, &h.until, &h.token):
		l.holds[name] = append(l.holds[name], h)
		l.held[name.kind]++
	case scans("sent %s %d", &t.kind, &t.id):
		l.sent[t] = true
	case scans("done %s %d", &t.kind, &t.id):
		l.done[t]++
	}
}

func (l *ledger) transcript() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines
}

// holdCounts returns the number of holds so far, by kind.
func (l *ledger) holdCounts() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.held)
}

// outstanding returns the number of tasks that were sent and are not done.
func (l *ledger) outstanding() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for t := range l.sent {
		if l.done[t] == 0 {
			n++
		}
	}
	return n
}

// rows returns a row of results for each kind of lock and task.
func (l *ledger) rows(sys *System, mode Mode) (rows LockTable) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, kind := range slices.Concat(lockKinds, taskKinds) {
		row := LockRow{System: sys, Mode: mode, Kind: kind}
		for name, holds := range l.holds {
			if name.kind == kind {
				row.addHolds(holds)
			}
		}
		for t := range l.sent {
			if t.kind == kind {
				row.addTask(l.done[t])
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// LockRow is the result of a LockTrial for one kind of object in one mode.
type LockRow struct {
	System *System
	Mode   Mode
	Kind   string

	Uses     int // holds of a lock, or acknowledged tasks
	Overlaps int // holds that began during another hold of the same lock
	Stale    int // fencing tokens that were not above all earlier ones
	Lost     int // acknowledged tasks that never ran
	Twice    int // acknowledged tasks that ran more than once
}

// addHolds counts all holds of one lock.
func (r *LockRow) addHolds(holds []hold) {
	holds = slices.SortedFunc(slices.Values(holds), func(a, b hold) int { return cmp.Compare(a.from, b.from) })
	r.Uses += len(holds)
	until, token := holds[0].until, holds[0].token // the highest so far
	for _, h := range holds[1:] {
		if h.from < until {
			r.Overlaps++
		}
		if h.token != 0 && h.token <= token {
			r.Stale++
		}
		until, token = max(until, h.until), max(token, h.token)
	}
}

func (r *LockRow) addTask(executions int) {
	r.Uses++
	if executions == 0 {
		r.Lost++
	} else if executions > 1 {
		r.Twice++
	}
}

// LockTable holds the results of lock trials.
type LockTable []LockRow

// Print writes the table in Markdown.
func (t LockTable) Print(w io.Writer) {
	fmt.Fprintln(w, "\n| server | mode | object | uses | overlaps | tokens that did not rise | tasks lost | tasks run twice |")
	fmt.Fprintf(w, "|---|---|---|%s\n", strings.Repeat("--:|", 5))
	for _, r := range t {
		fmt.Fprintf(w, "| %s | %s | %s | %d | %d | %d | %d | %d |\n", r.System.Name, r.Mode, r.Kind, r.Uses, r.Overlaps, r.Stale, r.Lost, r.Twice)
	}
}

// Failures describes each object that was never used, or that broke its promise on RaftKV.
func (t LockTable) Failures() (found []string) {
	for _, r := range t {
		safe := r.System == RaftKV && !slices.Contains(unsafeKinds, r.Kind)
		if r.Uses == 0 || safe && r.Overlaps+r.Stale+r.Lost > 0 {
			found = append(found, fmt.Sprintf("%s on %s, %s: %d uses, %d overlaps, %d tokens that did not rise, %d tasks lost",
				r.Kind, r.System.Name, r.Mode, r.Uses, r.Overlaps, r.Stale, r.Lost))
		}
	}
	return found
}
