//go:build linux

package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/volume"
)

// Places holds each volume.Place at which a node has made a file system call. A value is true if a stall has blocked a
// call there.
type Places map[volume.Place]bool

func (r *run) usedPlaces() Places {
	all := Places{}
	for _, n := range r.fleet.Nodes {
		if n.Stalls != nil {
			all.Add(n.Stalls.Places())
		}
	}
	return all
}

// Add merges other into all.
func (all Places) Add(other Places) {
	for p, blocked := range other {
		all[p] = all[p] || blocked
	}
}

// String returns a table of the calls on each kind of file.
func (all Places) String() string {
	if len(all) == 0 {
		return ""
	}
	calls := map[string][]string{}
	for p, blocked := range all {
		if blocked {
			p.Call = strings.ToUpper(p.Call)
		}
		calls[p.File] = append(calls[p.File], p.Call)
	}
	var b strings.Builder
	b.WriteString("calls on files, in capitals if a stall has blocked one:\n")
	for _, file := range slices.Sorted(maps.Keys(calls)) {
		slices.Sort(calls[file])
		fmt.Fprintf(&b, "  %-50s %s\n", file, strings.Join(calls[file], " "))
	}
	return b.String()
}
