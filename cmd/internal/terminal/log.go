package terminal

import (
	"cmp"
	"fmt"
)

// A Log prints the steps of an operation that an output error must not stop halfway.
type Log struct {
	Out *Output
	Err error // the first output error

	hasStatus bool
}

// Printf replaces the status line, if any, with a wrapped paragraph.
func (l *Log) Printf(format string, args ...any) {
	l.SetStatus("")
	l.Err = cmp.Or(l.Err, l.Out.Print(Wrap(nil, Plain.Text(fmt.Sprintf(format, args...)), l.Out.Width())...))
}

// SetStatus replaces the status line. An empty text removes it.
func (l *Log) SetStatus(text string) {
	if l.hasStatus || text != "" {
		l.Err, l.hasStatus = cmp.Or(l.Err, l.Out.SetStatus(Plain.Text(text))), text != ""
	}
}
