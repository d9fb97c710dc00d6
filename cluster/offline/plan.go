package offline

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/fsm"
)

// Plan selects the part of the log that a Recovery keeps. The zero value keeps everything.
type Plan struct {
	Skip  []Skip
	Until uint64 // the last entry to keep; 0 means the end of the log
	// Retry is the index of an entry to apply even though it has crashed this node.
	Retry uint64
	// DropLostKeys accepts a snapshot whose cold files are damaged; see Recovery.Lost.
	DropLostKeys bool
	// Keys decrypts the old files and encrypts the new ones; nil means plaintext.
	Keys *keyring.Keyring
	// Scratch holds the values that do not fit into memory; see fsm.NewScratch.
	Scratch *fsm.Tiering
	// RecordCrashes enables the crash file, so that the next run knows which entry, if any, killed
	// this process. It redirects the Go runtime's crash output, which is process-wide.
	RecordCrashes bool
	// Progress, if set, is called before each potentially slow step.
	Progress func(line string)
	// Log, if set, receives warnings about slow entries.
	Log *slog.Logger
}

// Skip selects a log entry, or some of its commands, to omit.
type Skip struct {
	Index uint64
	// First and Last are the range of commands to omit, numbered from 1 as in the output of raftkv
	// log. Both are 0 to omit the whole entry.
	First, Last int
}

// ParseSkip parses INDEX, INDEX.COMMAND or INDEX.FIRST-LAST.
func ParseSkip(text string) (Skip, error) {
	index, commands, partial := strings.Cut(text, ".")
	var s Skip
	var err error
	s.Index, err = strconv.ParseUint(index, 10, 64)
	valid := err == nil && s.Index > 0
	if partial {
		first, last, isRange := strings.Cut(commands, "-")
		if !isRange {
			last = first
		}
		var errFirst, errLast error
		s.First, errFirst = strconv.Atoi(first)
		s.Last, errLast = strconv.Atoi(last)
		valid = valid && errFirst == nil && errLast == nil && s.First > 0 && s.First <= s.Last
	}
	if !valid {
		return Skip{}, fmt.Errorf("invalid log position %q: use 57 for an entry, 57.2 for its second command, or 57.2-9 for several", text)
	}
	return s, nil
}

func (s Skip) String() string {
	switch {
	case s.whole():
		return strconv.FormatUint(s.Index, 10)
	case s.First == s.Last:
		return fmt.Sprintf("%d.%d", s.Index, s.First)
	}
	return fmt.Sprintf("%d.%d-%d", s.Index, s.First, s.Last)
}

func (s Skip) whole() bool { return s.First == 0 }

// Edits reports whether the plan omits anything.
func (p *Plan) Edits() bool { return len(p.Skip) > 0 || p.Until > 0 }

// keeps reports whether at least part of an entry is applied.
func (p *Plan) keeps(index uint64) bool {
	return (p.Until == 0 || index <= p.Until) && !slices.Contains(p.Skip, Skip{Index: index})
}

// skipsIn reports whether the plan skips an entry or any of its commands.
func (p *Plan) skipsIn(index uint64) bool {
	return slices.ContainsFunc(p.Skip, func(s Skip) bool { return s.Index == index })
}

// skipsCommand reports whether the plan skips command n of an entry.
func (p *Plan) skipsCommand(index uint64, n int) bool {
	return slices.ContainsFunc(p.Skip, func(s Skip) bool { return s.Index == index && s.First <= n && n <= s.Last })
}

// firstEdit returns the first index that the plan alters, or last+1 if there is none.
func (p *Plan) firstEdit(last uint64) uint64 {
	first := last + 1
	if p.Until > 0 {
		first = min(first, p.Until+1)
	}
	for _, s := range p.Skip {
		first = min(first, s.Index)
	}
	return first
}

func (p *Plan) progressf(format string, args ...any) {
	if p.Progress != nil {
		p.Progress(fmt.Sprintf(format, args...))
	}
}
