package dispatch

import (
	"hash/crc32"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// The price of a value that may be cold, in a script. Changing these numbers requires a new cluster version.
const coldSteps, coldBytesPerStep = 1000, 64

// chargeCold charges a command for the values that a replica may have to read from disk. A script pays for their time,
// because it can use any number of keys that nobody has prefetched. A command on several collections reserves their
// memory, because it holds them all at once, unless it has OneValueAtATime. chargeCold reports whether that memory was
// granted.
func (c *Command) chargeCold(v *keyspace.View, args [][]byte) bool {
	allHot := v.Concurrent && v.Cold == nil // no other replica runs this read, and this one has no cold values
	holds := !c.HasOneKey() && c.Group != spec.Generic && c.Group != spec.String && !allHot
	if !holds && !v.Scripted {
		return true
	}
	var buf [4]spec.KeyPos
	keys, _ := spec.Keys(buf[:0], c.Spec(), args)
	total, largest := 0, 0
	for _, k := range keys {
		bytes, may := v.ColdCost(args[k.Pos])
		if total, largest = total+bytes, max(largest, bytes); may && v.Scripted {
			v.Steps += coldSteps + bytes/coldBytesPerStep
		}
	}
	if isLocal := v.Memory == nil || v.Memory.Limit == nil; c.OneValueAtATime && (isLocal || v.ClusterVersion >= feature.SingleValues) {
		total = largest
	}
	return !holds || len(keys) < 2 || v.Memory.Reserve(total)
}

// UsesValues reports whether a command outside a transaction is likely to need the values of its keys.
func (c *Command) UsesValues(args [][]byte) bool {
	if c.Group == spec.Generic {
		return (c.Flags&spec.Fast == 0 || c.Name == "RENAMENX" || c.Name == "MOVE") && c.Name != "DEL" && c.Reach != spec.ListsKeys && c.Reach != spec.ScansKeys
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
	// MaxThaw is the entry's ThawLimit.
	MaxThaw int64

	paid       keySet // the large values and the queues already charged; an entry pays for each only once
	thawed     int64  // counts against MaxThaw
	thawedKeys keySet
}

// keySet is a set of keys. The zero value is empty.
type keySet struct{ table *dict.Table }

func keyPosition(db int, key []byte) uint64 { return uint64(db)<<32 | uint64(crc32.ChecksumIEEE(key)) }

func (s *keySet) has(db int, key []byte) (found bool) {
	if s.table != nil {
		_, found = s.table.Get(keyPosition(db, key), key)
	}
	return found
}

// add reports whether the key is new.
func (s *keySet) add(db int, key []byte) bool {
	if s.table == nil {
		s.table = new(dict.Table)
	}
	var c dict.Cursor
	if c.Seek(s.table, keyPosition(db, key), key, nil) {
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
		if once := bytes >= large || atEnd; may && (!once || u.paid.add(v.DB(), args[k.Pos])) {
			steps += command.ColdSteps(bytes)
		}
	}
	return steps
}

// ErrNoThaw rejects a write for which Thaw has reported false.
const ErrNoThaw resp.LimitError = "OOM a node has neither the memory nor the disk space to change a cold value; delete keys or free disk space"

// Thaw counts the values that a write may bring back into memory against MaxThaw, and reports whether they fit.
// inUnit is set in a transaction or script with an undo log. That log may need the old value even if the write only
// sets a deadline.
func (u *ColdUses) Thaw(c *Command, v *keyspace.View, args [][]byte, inUnit bool) bool {
	usesValues := c.UsesValues(args)
	if !usesValues && (!inUnit || c.OnlyDeletes) {
		return true
	}
	keys, _ := spec.Keys(nil, c.Spec(), args)
	for _, k := range keys {
		bytes, may := v.ColdCost(args[k.Pos])
		// ColdCost reports 0 for a value that goes cold in pages. Assume that the write thaws two pages.
		if bytes == 0 {
			bytes = 2 * cold.PageSize
		}
		// The undo log copies an inline value, so that value must be loaded. It only points to any other value.
		mayBeInline := bytes <= 2*keyspace.InlineMax
		if !may || !usesValues && !mayBeInline || u.thawedKeys.has(v.DB(), args[k.Pos]) {
			continue
		}
		if u.thawed+int64(bytes) > u.MaxThaw {
			return false
		}
		u.thawed += int64(bytes)
		u.thawedKeys.add(v.DB(), args[k.Pos])
	}
	return true
}

// Spent reports whether MaxThaw is set, and has no room left for the largest value.
func (u *ColdUses) Spent() bool { return u.MaxThaw != 0 && u.thawed+cold.MaxSize > u.MaxThaw }

// Defers reports whether the entry's remaining commands should be deferred, because the entry has used up MaxThaw. The
// next entry comes with a new limit.
func (u *ColdUses) Defers() bool { return u.thawed != 0 && u.Spent() }
