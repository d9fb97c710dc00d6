// Package forecast predicts how much writes would grow the keyspace, without running them. The leader uses
// the predictions to admit writes; Apply never does, so they are not replicated behavior.
package forecast

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
)

// These constants give an upper bound on the memory overhead of one argument of a write. In the
// worst case the argument becomes a new key (such a write has at least two arguments), or converts
// a short string to the long representation.
const (
	argumentOverhead = 96
	argumentSlack    = 8 // add 1/8 of the length for unused table capacity
)

// Arguments returns an upper bound on the memory that storing a write's arguments takes.
func Arguments(args [][]byte) (n int64) {
	for _, a := range args {
		n += argumentOverhead + int64(len(a)) + int64(len(a))/argumentSlack
	}
	return n
}

// Source answers questions about the current state.
type Source struct {
	// Resolve returns a command without its prefixes.
	Resolve func(args [][]byte) (*dispatch.Command, [][]byte, error)
	// Growth returns an upper bound on what one write would add.
	Growth func(db int, args [][]byte) int64
	// SizeOf returns the size of a key, or 0 if it does not exist.
	SizeOf func(db int, key []byte) int64
}

// Transaction returns an upper bound on the growth at any point of a transaction. A transaction that is
// likely to exceed maxSteps, or the growth limit of maxMemory, might run only in part. It therefore gets no
// credit for writing a key repeatedly. maxMemory is 0 if there is no maxmemory.
func (s Source) Transaction(p *entry.Proposal, maxSteps, maxMemory int64) int64 {
	f := s.forecast(p)
	if f.steps > maxSteps || maxMemory != 0 && f.peak > budget.MaxGrowth(maxMemory) {
		return f.sum
	}
	return f.peak
}

// ImportStep returns an upper bound on the growth of an encoded import step.
func (s Source) ImportStep(step []byte) (n int64) {
	const window = 1 << 16 // commands; more than the importer puts in a step
	if !importstep.Valid(step) {
		return 0
	}
	rejected := func(cmd entry.Command) bool {
		c, args, err := s.Resolve(cmd.Args)
		// An import rejects a command that is wrapped in a prefix command, such as RAFT.ONCE, so it adds nothing.
		return err != nil || c.InMachine || len(args) < len(cmd.Args)
	}
	for r := importstep.NewReader(step); r.Next(window); {
		n += s.forecast(&entry.Proposal{Commands: slices.DeleteFunc(r.Commands, rejected)}).peak
	}
	return n
}
