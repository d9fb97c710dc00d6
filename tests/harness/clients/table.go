//go:build linux

package clients

import (
	"fmt"
	"io"
	"math"
	"regexp"
	"strings"
)

// Row is one client in one mode under one fault.
type Row struct {
	Pair
	Fault Fault
	Ours  *Outcome
	Redis *Outcome // nil if Redis has no such mode, or was left out
}

// name returns the client's name and version. Older versions already have the version in their
// name.
func (r Row) name() string {
	return versionSuffix.ReplaceAllString(r.Client.Name, "") + " " + r.Ours.Version
}

var versionSuffix = regexp.MustCompile(`-[\d.]+$`)

// Table holds all results.
type Table []Row

// Print writes the table in Markdown.
func (t Table) Print(w io.Writer) {
	fmt.Fprintln(w, "| client | mode | fault | errors | pause | lost | twice | goal | Redis: errors | pause | lost | twice | first error on RaftKV |")
	fmt.Fprintln(w, "|---|---|---|--:|--:|--:|--:|---|--:|--:|--:|--:|---|")
	met := 0
	for _, r := range t {
		goal := "**missed**"
		if r.Ours.Met() {
			goal = "met"
			met++
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s | %s | %s |\n",
			r.name(), r.Mode, r.Fault, cells(r.Ours), goal, cells(r.Redis), quoted(r.Ours.FirstError))
	}
	fmt.Fprintf(w, "\n%d of %d rows meet the goal: no error, a pause of at most %s, nothing lost.\n", met, len(t), goalPause)
}

func cells(o *Outcome) string {
	switch {
	case o == nil:
		return "– | – | – | –"
	case o.Broken != nil:
		return "failed | – | – | –"
	case !o.Recovered:
		return fmt.Sprintf("%d | > %.0f s | %d | %d", o.Errors, math.Floor(o.Pause.Seconds()), o.Lost, o.Twice)
	}
	return fmt.Sprintf("%d | %.2f s | %d | %d", o.Errors, o.Pause.Seconds(), o.Lost, o.Twice)
}

// quoted makes the text of an error fit into a cell.
func quoted(text string) string {
	const longest = 140
	if text == "" {
		return ""
	}
	text = strings.NewReplacer("|", `\|`, "`", "'").Replace(strings.Join(strings.Fields(text), " "))
	if letters := []rune(text); len(letters) > longest {
		text = string(letters[:longest]) + "…"
	}
	return "`" + text + "`"
}

// Failures returns the hard failures: writes lost by RaftKV, and broken features. A feature that is
// broken on Redis indicates a bug in the driver.
func (t Table) Failures() (found []string) {
	for _, r := range t {
		name := fmt.Sprintf("%s, %s, %s", r.Client.Name, r.Mode, r.Fault)
		if r.Ours.Broken != nil {
			found = append(found, fmt.Sprintf("%s: %v", name, r.Ours.Broken))
		}
		if r.Ours.Lost > 0 {
			found = append(found, fmt.Sprintf("%s: %d acknowledged writes are lost", name, r.Ours.Lost))
		}
		if r.Redis != nil && r.Redis.Broken != nil {
			found = append(found, fmt.Sprintf("%s, on Redis: %v", name, r.Redis.Broken))
		}
	}
	return found
}
