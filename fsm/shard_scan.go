package fsm

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// CursorsPerSlot divides the cursors of SCAN, which visits the slots in order. All groups of a cluster agree
// on a key's cursor.
const CursorsPerSlot = keyspace.PositionsPerSlot

// ReadHeld runs one read command at log time, and returns the slots whose keys it could see.
func (m *Machine) ReadHeld(db int, args [][]byte, w *resp.Writer) (shard.Table, error) {
	r := newReader(m, w)
	defer r.release()
	err := r.schedule(&entry.Proposal{DB: db, Commands: []entry.Command{{Args: args, Read: true}}}, 0)
	if s := r.guard.shards; err != nil || s != nil && s.Status != shard.Active {
		return nil, err
	}
	return r.guard.shards.Held(), nil
}
