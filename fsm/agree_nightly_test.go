//go:build nightly

package fsm

import (
	"bytes"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// TestGeneratorReaches checks that the generator produces every command, and that most of its
// commands succeed.
func TestGeneratorReaches(t *testing.T) {
	g := newGenerator(1)
	m := New()
	var missed []string
	for _, c := range g.specs {
		missed = append(missed, c.FullName())
	}
	good, all := 0, 0
	for i := range 8000 {
		b := g.batch(m)
		ws := make([]*resp.Writer, len(b.Proposals))
		for j := range ws {
			ws[j] = &resp.Writer{}
			for _, cmd := range b.Proposals[j].Commands {
				if c, err := m.Lookup(cmd.Args); err == nil {
					missed = slices.DeleteFunc(missed, func(name string) bool { return name == c.FullName() })
				}
			}
		}
		m.Apply(Position{Index: uint64(i + 1)}, b, ws)
		for _, w := range ws {
			all++
			if !bytes.Contains(w.Bytes(), []byte("-ERR")) {
				good++
			}
		}
	}
	if len(missed) > 0 {
		t.Errorf("never generated: %v", missed)
	}
	keys := 0
	for db := range keyspace.BaseDatabases {
		keys += m.Stats().Databases[db].Keys
	}
	if good*2 < all || keys == 0 {
		t.Errorf("%d of %d proposals without an error, %d keys in the end", good, all, keys)
	}
}
