//go:build linux

package clients

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
)

// Summary writes a table per mode, with a column per fault. Each client's row is followed by its
// results with Redis.
func (t Table) Summary(w io.Writer) {
	faults := distinct(t, func(r Row) Fault { return r.Fault })
	pairs := distinct(t, func(r Row) Pair { return r.Pair })
	for _, mode := range distinct(t, func(r Row) Mode { return r.Mode }) {
		fmt.Fprintf(w, "\n| %s |", mode)
		for _, fault := range faults {
			fmt.Fprintf(w, " %s |", fault)
		}
		fmt.Fprintf(w, "\n|---|%s\n", strings.Repeat("--:|", len(faults)))
		for _, pair := range pairs {
			if pair.Mode == mode {
				t.summarize(w, pair)
			}
		}
	}
}

// summarize writes the lines of one client in one mode.
func (t Table) summarize(w io.Writer, pair Pair) {
	var name, ours, theirs string
	for _, r := range t {
		if r.Pair != pair {
			continue
		}
		name, ours = r.name(), ours+" "+brief(r.Ours)+" |"
		if r.Redis != nil {
			theirs += " " + brief(r.Redis) + " |"
		}
	}
	fmt.Fprintf(w, "| %s |%s\n", name, ours)
	if theirs != "" {
		fmt.Fprintf(w, "| … with Redis |%s\n", theirs)
	}
}

// brief formats the errors and the pause, with a mark if acknowledged writes were lost.
func brief(o *Outcome) string {
	if o.Broken != nil {
		return "failed"
	}
	text := fmt.Sprintf("%d, %.2f", o.Errors, o.Pause.Seconds())
	if !o.Recovered {
		text = fmt.Sprintf("%d, >%.0f", o.Errors, math.Floor(o.Pause.Seconds()))
	}
	if o.Lost > 0 {
		text += fmt.Sprintf(", lost %d", o.Lost)
	}
	return text
}

// distinct returns the values that the rows have, in their order.
func distinct[V comparable](t Table, of func(Row) V) (all []V) {
	for _, r := range t {
		if v := of(r); !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	return all
}
