package precheck

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// weight says what a finding means for the move.
type weight int

const (
	blocks weight = iota
	toDo
	differs
	unseen
)

var titles = [...]string{"Blocks the move", "To do; it does not block the import", "Good to know", "Could not be seen"}

// report has the findings by their weight.
type report struct{ findings [len(titles)][]string }

// add adds a finding, unless another master had the same.
func (r *report) add(w weight, format string, args ...any) {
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
	if len(r.findings[blocks]) == 0 {
		text += "\nNothing that was seen blocks the move. raftkv help moving has the steps.\n"
	}
	_, err := io.WriteString(out, text)
	return err
}

// wrap breaks the first line of a text for a terminal. The others are commands, and stay whole.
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

// plain makes what a server has sent safe for a terminal.
func plain(text string) string {
	quoted := fmt.Sprintf("%.200q", text)
	return quoted[1 : len(quoted)-1]
}

// list names the first of many things, in order.
func list(names []string) string {
	const most = 20
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > most {
		return strings.Join(names[:most], ", ") + " and " + strconv.Itoa(len(names)-most) + " more"
	}
	return strings.Join(names, ", ")
}
