// Package importer copies data into a cluster from RDB and AOF files, or from a running Redis or
// Valkey. It is a client of both sides; the nodes only apply RAFT.IMPORT. DESIGN.md explains why no
// write is lost or duplicated.
package importer

import (
	"fmt"
	"io"
	"sync"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/progress"
)

// maxListed limits how many skipped items are listed individually, except in a dry run.
const maxListed = 100

// reporter prints messages and progress for the user. It is safe for concurrent use.
type reporter struct {
	mu      sync.Mutex
	out     io.Writer
	line    *progress.Line // guarded by mu
	listed  int            // guarded by mu
	listAll bool
}

func newReporter(out io.Writer) *reporter { return &reporter{out: out, line: progress.New(out)} }

// printf prints a message on its own line, clearing the progress line first.
func (t *reporter) printf(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.line.Clear()
	fmt.Fprintln(t.out, client.Printable(fmt.Sprintf(format, args...)))
}

// progress calls update with the progress line locked.
func (t *reporter) progress(update func(*progress.Line)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	update(t.line)
}

func (t *reporter) done() { t.progress((*progress.Line).Clear) }

// skipped reports an item that cannot be imported.
func (t *reporter) skipped(db int, what string) {
	t.mu.Lock()
	t.listed++
	n := t.listed
	t.mu.Unlock()
	switch {
	case n <= maxListed || t.listAll:
		t.printf("Skipped in database %d: %s", db, what)
	case n == maxListed+1:
		t.printf("Further skipped items are only counted. A dry run of an RDB file lists them all.")
	}
}

// plural formats a count followed by a noun, such as "1 key" or "2 keys".
func plural(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return progress.Count(n) + " " + noun + "s"
}
