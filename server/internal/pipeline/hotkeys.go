package pipeline

import (
	"math/rand/v2"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/observe/topkeys"
)

// sampleKeys passes the keys of a random sample of the items to the hot key tracker. The random
// start gives every item the same chance, whatever the size of its batch.
func (e *env) sampleKeys(items []item) {
	for i := rand.N(topkeys.SampleEvery); i < len(items); i += topkeys.SampleEvery {
		switch it := &items[i]; {
		case it.refused:
		case it.decl != nil:
			e.sampleCommand(it.db, it.decl, it.args)
		case it.txn != nil:
			for _, q := range it.txn.dataCommands {
				e.sampleCommand(q.DB, q.Decl, q.Args)
			}
		}
	}
}

func (e *env) sampleCommand(db int, decl *spec.Command, args [][]byte) {
	e.positions, _ = spec.Keys(e.positions[:0], decl, args)
	now := e.cfg.Now()
	for _, p := range e.positions {
		e.cfg.HotKeys.Sample(now, db, args[p.Pos])
	}
}
