package precheck

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// severity classifies a finding's impact on the migration.
type severity int

const (
	blocker severity = iota
	action
	note
	unchecked
)

var titles = [...]string{"Blocks the migration", "To do (does not block the import)", "Good to know", "Could not be checked"}

// report groups findings by severity.
type report struct{ findings [len(titles)][]string }

// add records a finding, ignoring duplicates from other masters.
func (r *report) add(w severity, format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.findings[w], text) {
		r.findings[w] = append(r.findings[w], text)
	}
}

func (r *report) write(out io.Writer, summary string) error {
	text := wrap(summary, "", "")
	for w, findings := range r.findings {
		if len(findings) > 0 {
			text += "\n" + titles[w] + ":\n"
		}
		for _, f := range findings {
			text += wrap(f, "- ", "  ")
		}
	}
	if len(r.findings[blocker]) == 0 {
		text += "\nNo blockers found. See raftkv help import for the next steps.\n"
	}
	_, err := io.WriteString(out, text)
	return err
}

// wrap wraps the first line of text for a terminal. The remaining lines are commands and are not
// wrapped.
func wrap(text, first, indent string) string {
	const width = 96
	lines := strings.Split(text, "\n")
	done, line := "", first
	for _, word := range strings.Fields(lines[0]) {
		if len(line)+len(word) > width && len(line) > len(indent) {
			done, line = done+strings.TrimRight(line, " ")+"\n", indent
		}
		line += word + " "
	}
	done += strings.TrimRight(line, " ") + "\n"
	for _, command := range lines[1:] {
		done += indent + "  " + command + "\n"
	}
	return done
}

// escape truncates and escapes text from a server, so that it is safe to print on a terminal.
func escape(text string) string {
	quoted := fmt.Sprintf("%.200q", text)
	return quoted[1 : len(quoted)-1]
}

// list sorts and deduplicates names, and joins the first few for display.
func list(names []string) string {
	const maxListed = 20
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > maxListed {
		return strings.Join(names[:maxListed], ", ") + " and " + strconv.Itoa(len(names)-maxListed) + " more"
	}
	return strings.Join(names, ", ")
}
