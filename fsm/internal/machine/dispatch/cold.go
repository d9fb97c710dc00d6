package dispatch

import (
	"hash/crc32"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

// The price of a value that may be cold, in a script. Changing these numbers requires a new cluster version.
const coldSteps, coldBytesPerStep = 1000, 64

// chargeCold charges a command for the values that a replica may have to read from disk. A script pays for their time,
// because it can use any number of keys that nobody has prefetched. A command on several collections reserves their
// memory, because it holds them all at once. chargeCold reports whether that memory was granted.
func (c *Command) chargeCold(v *keyspace.View, args [][]byte) bool {
	holds := !c.HasOneKey() && c.Group != spec.Generic && c.Group != spec.String
	if !holds && !v.Scripted {
		return true
	}
	var buf [4]spec.KeyPos
	keys, _ := spec.Keys(buf[:0], c.Spec(), args)
	total := 0
	for _, k := range keys {
		bytes, may := v.ColdCost(args[k.Pos])
		if total += bytes; may && v.Scripted {
			v.Steps += coldSteps + bytes/coldBytesPerStep
		}
	}
	return !holds || len(keys) < 2 || v.Memory.Reserve(total)
}

// UsesValues reports whether a command outside a transaction is likely to need the values of its keys.
func (c *Command) UsesValues(args [][]byte) bool {
	if c.Group == spec.Generic {
		return (c.Flags&spec.Fast == 0 || c.Name == "RENAMENX" || c.Name == "MOVE") && c.Name != "DEL" && !c.ListsKeys
	}
	return c.Overwrites == nil || c.ReturnsValue && c.Name != "SET" || !c.Overwrites(args)
}

// ColdBytes returns the size of the values of a call's keys that some replica may have on disk.
func (c *Command) ColdBytes(v *keyspace.View, args [][]byte) (total int64) {
	var buf [4]spec.KeyPos
	keys, _ := spec.Keys(buf[:0], c.Spec(), args)
	for _, k := range keys {
		bytes, _ := v.ColdCost(args[k.Pos])
		total += int64(bytes)
	}
	return total
}

// ColdUses prices the values that the logged commands of one entry use outside scripts. The entry's steps thus limit how
// much it reads from disk and brings back into memory. The zero value is ready for an entry.
type ColdUses struct {
	paid *dict.Table // the keys of the large values and of the queues, which an entry pays for only once; may be nil
}

// firstUse notes a key, and reports whether it is new.
func (u *ColdUses) firstUse(db int, key []byte) bool {
	if u.paid == nil {
		u.paid = new(dict.Table)
	}
	var c dict.Cursor
	if c.Seek(u.paid, uint64(db)<<32|uint64(crc32.ChecksumIEEE(key)), key, nil) {
		return false
	}
	c.Put(key, nil, nil, nil)
	return true
}

// Steps returns the price of a call that is about to run.
func (u *ColdUses) Steps(c *Command, v *keyspace.View, args [][]byte) (steps int) {
	const large = 4 << 10
	if !v.ChargesForCold() || v.Scripted || !c.UsesValues(args) {
		return 0
	}
	var buf [4]spec.KeyPos
	keys, _ := spec.Keys(buf[:0], c.Spec(), args)
	for _, k := range keys {
		bytes, may := v.ColdCost(args[k.Pos])
		atEnd := bytes == 0 && (c.Flags&spec.Fast != 0 || k.Flags&spec.Insert != 0) // of a value with pages
		if once := bytes >= large || atEnd; may && (!once || u.firstUse(v.DB(), args[k.Pos])) {
			steps += command.ColdSteps(bytes)
		}
	}
	return steps
}
