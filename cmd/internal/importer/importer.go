// Package importer moves data into a cluster: from RDB and AOF files, and from a running Redis or
// Valkey. It is a client of both sides, so a node does nothing for it but apply RAFT.IMPORT.
// DESIGN.md says why nothing is lost or doubled.
package importer

import (
	"fmt"
	"io"
	"sync"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
)

// mostNamed is how many keys that were left out are named, unless it is a dry run.
const mostNamed = 100

// teller writes what a person reads. Any goroutine may use it.
type teller struct {
	mu       sync.Mutex
	out      io.Writer
	line     *progress.Line // guarded by mu
	named    int            // guarded by mu
	namesAll bool
}

func newTeller(out io.Writer) *teller { return &teller{out: out, line: progress.New(out)} }

// say writes a line that stays.
func (t *teller) say(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.line.Clear()
	fmt.Fprintln(t.out, client.Printable(fmt.Sprintf(format, args...)))
}

// show changes the line of progress.
func (t *teller) show(change func(*progress.Line)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(t.line)
}

// done removes the line of progress.
func (t *teller) done() { t.show((*progress.Line).Clear) }

// leftOut names what cannot be taken.
func (t *teller) leftOut(db int, what string) {
	t.mu.Lock()
	t.named++
	n := t.named
	t.mu.Unlock()
	switch {
	case n <= mostNamed || t.namesAll:
		t.say("Left out in database %d: %s", db, what)
	case n == mostNamed+1:
		t.say("More is left out, and only counted. A dry run of an RDB file names all.")
	}
}

// plural writes a number with its noun.
func plural(n int64, one string) string {
	if n == 1 {
		return "1 " + one
	}
	return progress.Count(n) + " " + one + "s"
}
