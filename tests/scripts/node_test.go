package scripts

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/internal/script"
)

// oneNode is a single-node cluster.
type oneNode struct {
	noFaults
	node *proc.Node
}

func (o *oneNode) open() (client, error) { return o.Dial("") }

func (o *oneNode) Dial(string) (*script.Conn, error) { return script.Dial("tcp", o.node.RESP) }

// needsServer reports whether a Machine cannot run the script.
func needsServer(s *script.Script) bool { return s.Has("session") || s.Has("live") }

// TestOneNode runs the scripts that TestMachine cannot. They mostly wait, so several nodes share them.
func TestOneNode(t *testing.T) {
	t.Parallel()
	scripts := slices.DeleteFunc(corpus(t), func(s *script.Script) bool { return !needsServer(s) })
	for part := range slices.Chunk(scripts, len(scripts)/3+1) {
		t.Run("from "+filepath.Dir(part[0].Path), func(t *testing.T) {
			t.Parallel()
			runOnOneNode(t, part)
		})
	}
}

func runOnOneNode(t *testing.T, scripts []*script.Script) {
	n := proc.NewNode(t, "node1", "--enable-debug-command", "yes").Start().WaitReady(proc.Timeout)
	for _, s := range scripts {
		t.Run(s.Path, func(t *testing.T) { run(t, &oneNode{node: n}, s) })
	}
}
