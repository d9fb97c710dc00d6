// Package suggest is the type of suggestion dictionaries, with the FT.SUG commands of Redis's search module. A dictionary
// is an ordinary value, and has nothing to do with search indexes.
//
// It is an immutable radix tree, so a clone and the undo log save one root, and a slot move skips shared subtrees. The
// tree's shape depends only on its entries, so prices may count its nodes.
package suggest

import (
	"math"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// TypeID is the type's number in snapshots.
const TypeID keyspace.Type = 12

// Type returns the type's row of the table.
func Type() datatype.Type {
	return datatype.Type{
		Storage: keyspace.Storage{
			ID: TypeID, Name: moduleName,
			New:              func(*dict.Workspace) keyspace.Collection { return new(Dictionary) },
			NewLoader:        func(*dict.Workspace) keyspace.Loader { return new(loader) },
			NewArrivalLoader: func(*dict.Workspace, int64) keyspace.Loader { return new(loader) },
			NewValidator:     func(dict.Hasher) keyspace.Validator { return new(validator) },
		},
		From:     feature.Suggestions,
		Commands: []command.Command{declAdd, declDel, declGet, declLen},
		Kind:     rdb.Module, Module: moduleName, Restore: restore, Estimate: estimate,
	}
}

// HasCommand reports whether name, in any case, is one of the type's commands.
func HasCommand(name []byte) bool {
	return slices.ContainsFunc([]string{nameAdd, nameDel, nameGet, nameLen}, func(own string) bool { return command.Is(name, own) })
}

// Dictionary is the value of a key.
type Dictionary struct {
	tree

	log      *dict.UndoLog
	logMark  uint64
	unlogged int // the bytes of the tree in the log that have not been charged to it
}

// dictionaryOverhead is the memory of a Dictionary.
const dictionaryOverhead = 64

// set replaces the tree. The new tree shares all but about the given bytes of the old tree.
func (d *Dictionary) set(next tree, dropped int) {
	if old := d.tree; d.log.FirstChange(&d.logMark) {
		d.unlogged = old.size
		d.log.OnUndo(func() { d.tree = old })
	}
	if d.log.Active() {
		dropped = min(dropped, d.unlogged)
		d.unlogged -= dropped
		d.log.Charge(dropped)
	}
	d.tree = next
}

// Type implements keyspace.Value.
func (d *Dictionary) Type() keyspace.Type { return TypeID }

// Len implements keyspace.Collection.
func (d *Dictionary) Len() int { return d.count }

// Size implements keyspace.Value.
func (d *Dictionary) Size() int { return dictionaryOverhead + d.size }

// Overhead implements keyspace.Value.
func (d *Dictionary) Overhead(int) int { return 0 }

// Clone implements keyspace.Value.
func (d *Dictionary) Clone() keyspace.Value { return &Dictionary{tree: d.tree} }

// CloneCost implements keyspace.Value. A write copies its path in any case.
func (d *Dictionary) CloneCost() (steps, bytes int) {
	const cloneSteps, pathBytes = 5, 2 << 10
	return cloneSteps, min(d.Size(), pathBytes)
}

// Track implements keyspace.Value.
func (d *Dictionary) Track(log *dict.UndoLog) { d.log = log }

// Encoding implements datatype.Value.
func (d *Dictionary) Encoding(*keyspace.View) string { return "raw" }

// Digest implements datatype.Value. It covers the entries, although Redis ignores them.
func (d *Dictionary) Digest(_ *keyspace.View, digest *datatype.Digest) {
	const objModule = 5
	digest.MixNumber(objModule)
	d.each(func(text []byte, e entry) bool {
		digest.Mix(text)
		digest.MixNumber(math.Float32bits(e.score))
		digest.Mix([]byte(e.payload))
		return true
	})
}

// Rewrite implements command.Rewriter.
func (d *Dictionary) Rewrite(t *keyspace.Txn, key keyspace.Entry) {
	t.Effect("DEL", key.Key(), TypeID)
	d.each(func(text []byte, e entry) bool {
		add := t.Effect(nameAdd, key.Key(), TypeID).Arg(text)
		if e.score == 0 { // only an increment can lead to it
			add.Word("1")
			add = t.Effect(nameAdd, key.Key(), TypeID).Arg(text).Word("-1").Word("INCR")
		} else {
			add.Copy(strconv.AppendFloat(nil, float64(e.score), 'g', -1, 64))
		}
		if e.payload != "" {
			add.Word("PAYLOAD").Arg([]byte(e.payload))
		}
		add.Flush()
		return true
	})
	if key.ExpireAt() != 0 {
		t.Effect("PEXPIREAT", key.Key(), TypeID).Int(t.ByWall(key.ExpireAt()))
	}
}
