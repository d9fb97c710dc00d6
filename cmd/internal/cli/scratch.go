package cli

import (
	"fmt"
	"os"

	"github.com/raftkv/raftkv/cluster/sys/tempfile"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/cmd/internal/scratch"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/memory"
	"github.com/raftkv/raftkv/server/memory/gctune"
)

// This file lets the tools, and a node that runs their code, work on data that is larger than memory.

// newScratch returns the place for a tool's values that exceed their share of the memory. dataDir is a directory that the
// tool may change, or "".
func newScratch(dataDir string, env environment) *fsm.Tiering {
	env.memory.settle()
	t := scratch.New(scratch.Config{
		Dir: tempfile.Dir(dataDir), Memory: env.memory.usable(),
		Warn: func(err error) { fmt.Fprintf(env.stderr, "Warning: %v.\n", err) },
		Fail: func(err error) {
			fmt.Fprintf(env.stderr, "raftkv: cannot read a scratch file: %v; run this command again\n", err)
			os.Exit(exitError)
		},
	})
	if t != nil {
		t.Heap, t.Exhausted = env.memory, func(error) { env.memory.Exit(0, 0) }
	}
	return t
}

var _ fsm.LoadGuard = (*toolMemory)(nil) // see fsm.Machine.SetScratch

// newScratch is like the function newScratch, for a node that loads Redis's files or is promoted. dataDir must exist.
func (p *process) newScratch(dataDir string) *fsm.Tiering {
	return scratch.New(scratch.Config{
		Dir: tempfile.Dir(dataDir), Memory: p.limiter.Limit().Usable,
		Warn: func(err error) { p.log.Warn(err.Error()) },
		Fail: func(err error) {
			p.log.Error("cannot read a scratch file; exiting", "error", err)
			os.Exit(exitError)
		},
	})
}

// adviseTiering returns a line about data that is too large for a node without tiering under the given limit, or "".
func adviseTiering(size int64, limit gctune.Limit) string {
	if limit.Total == 0 || size <= max(memory.SafeMaxMemory(limit.Total), limit.Total/2) {
		return ""
	}
	return fmt.Sprintf("The data takes %s, and the memory limit here is %s. Unless the node has more memory, start it with --data-tiering yes.\n",
		progress.Size(size), progress.Size(limit.Total))
}
