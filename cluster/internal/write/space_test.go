package write

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// A read-only script is logged if it follows a write. It must not keep that write from freeing a full disk.
func TestEffectOfLoggedReads(t *testing.T) {
	p := &Proposer{Machine: fsm.New()}
	setup := []entry.Proposal{{System: true, Commands: []entry.Command{system.ClusterInit("test"), system.ClusterVersion(feature.Newest)}}}
	p.Machine.Apply(fsm.Position{Index: 1, Term: 1}, &entry.Batch{Version: feature.Newest, Proposals: setup}, nil)
	for line, want := range map[string]effect{
		"EVALSHA_RO digest 0": deletes,
		"FCALL_RO name 0":     deletes,
		"EVALSHA digest 0":    mayAdd,
		"EVAL_RO return 0":    mayAdd, // it adds the script to the cache
	} {
		proposal := entry.Proposal{Commands: []entry.Command{{Args: bytes.Fields([]byte("DEL k"))}, {Args: bytes.Fields([]byte(line))}}}
		if got := p.effectOf(&proposal); got != want {
			t.Errorf("%s: got effect %d, want %d", line, got, want)
		}
	}
}
