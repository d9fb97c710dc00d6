package pipeline

import (
	"math/rand/v2"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/observe/topkeys"
)

// sampleKeys passes the keys of a random sample of the items to the hot key tracker. The random
// start gives every item the same chance, whatever the size of its batch.
func (b *Batch) sampleKeys(items []item) {
	for i := rand.N(topkeys.SampleEvery); i < len(items); i += topkeys.SampleEvery {
		switch it := &items[i]; {
		case it.refused:
		case it.decl != nil:
			b.sampleCommand(it.db, it.decl, it.args)
		case it.txn != nil:
			for _, q := range it.txn.dataCommands {
				b.sampleCommand(q.DB, q.Decl, q.Args)
			}
		}
	}
}

func (b *Batch) sampleCommand(db int, decl *spec.Command, args [][]byte) {
	b.positions, _ = spec.Keys(b.positions[:0], decl, args)
	now := b.cfg.Now()
	for _, p := range b.positions {
		b.cfg.HotKeys.Sample(now, db, args[p.Pos])
	}
}
