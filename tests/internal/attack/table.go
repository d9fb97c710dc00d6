// Package attack supports tests that attack a node. It provides a bystander client that measures
// latency during an attack, and a table of results. It contains no attacks.
package attack

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
)

// Table collects one row per attack, for printing at the end of a run.
type Table struct {
	Above   string   // text above the table
	Head    []string // column headings
	ByFirst bool     // group rows by their first cell, because parallel tests add them in any order

	mu   sync.Mutex
	rows [][]string // guarded by mu
}

// Add appends a row.
func (t *Table) Add(cells ...string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rows = append(t.rows, cells)
}

// Print writes the table if the tests run with -v.
func (t *Table) Print() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !testing.Verbose() || len(t.rows) == 0 {
		return
	}
	if t.ByFirst {
		slices.SortStableFunc(t.rows, func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	}
	fmt.Println("\n" + t.Above)
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	for _, row := range append([][]string{t.Head}, t.rows...) {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	w.Flush()
}
