package importer

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
)

// A long list or stream may not fit into the memory of the importer or of a node. The importer then reads it in parts, builds
// it under a temporary name, and renames it, so the key still appears at once.

const (
	// tieredSplit is the encoded size at which a value is split for a cluster with data tiering.
	tieredSplit = 2 << 20
	// temporaryTTL is how long a temporary key outlasts an import that was interrupted, in milliseconds.
	temporaryTTL = "3600000"
)

// splitDivisor limits a part to a small fraction of the memory limit, because it may be compressed. It is a variable for
// testing.
var splitDivisor int64 = 128

// memoryShare returns a fraction of the process's soft memory limit, which is huge if there is none.
func memoryShare(divisor int64) int { return int(debug.SetMemoryLimit(-1) / divisor) }

// splitAt returns the value for rdb.Reader.SplitAt.
func (c *converter) splitAt() int {
	switch {
	case c.offline:
		return memoryShare(splitDivisor)
	case c.tiering:
		return min(tieredSplit, memoryShare(splitDivisor))
	}
	return 0
}

// longValue is a list or stream whose parts are arriving.
type longValue struct {
	to        *route
	db        int
	temporary []byte
	failures  int64 // the group's count at the start
	size      int64 // of the parts so far
	started   bool  // the temporary key has been created

	// The consumer groups of a stream follow its nodes in the file, but only RESTORE can create them as they were. So the
	// nodes wait on disk.
	nodes *spoolFile
	count uint64 // of the entries that were sent
	first rdb.ID
}

var errCorruptPart = errors.New("its value is corrupt")

// putPart sends a part of a long value. With ifAbsent, an existing key is kept.
func (f *fanout) putPart(rec *rdb.Record, conv *converter, ifAbsent bool) (err error) {
	if rec.Part == rdb.FirstPart && conv.accept(rec) {
		if f.long, err = f.ownerOf(rec.Key).beginLong(rec, conv.scratchDir); err != nil {
			return err
		}
	}
	v := f.long
	if v == nil { // skipped
		return nil
	}
	if err = v.add(rec); err == nil && rec.Part != rdb.LastPart {
		return nil
	}
	f.dropLong()
	switch err {
	case nil:
		return v.finish(rec, ifAbsent)
	case errCorruptPart:
		conv.skipKey(rec.DB, rec.Key, err.Error())
		return v.put("DEL")
	}
	return err
}

// dropLong forgets the value that putPart was sending, if any.
func (f *fanout) dropLong() {
	if f.long != nil && f.long.nodes != nil {
		f.long.nodes.close()
	}
	f.long = nil
}

func (g *route) beginLong(rec *rdb.Record, scratchDir string) (v *longValue, err error) {
	v = &longValue{to: g, db: rec.DB, temporary: temporaryName(rec.Key)}
	if err = g.keys.flush(g.writer); err != nil {
		return nil, err
	}
	if v.failures, err = g.flush(); err != nil {
		return nil, err
	}
	if rec.Kind == rdb.Stream {
		v.nodes, err = newSpoolFile(scratchDir)
	}
	return v, spoolError(err)
}

func spoolError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot keep a long stream in a temporary file: %w; set TMPDIR to use another disk", err)
}

// temporaryName returns a name in the same slot as key, and with key as its prefix for the sake of ACLs. A second attempt
// gets the same name, and so replaces what the first has left.
func temporaryName(key []byte) []byte {
	prefix, slot := append(bytes.Clone(key), ":raftkv-import:"...), resp.Slot(key)
	for n := int64(0); ; n++ {
		if name := strconv.AppendInt(prefix, n, 36); resp.Slot(name) == slot {
			return name
		}
	}
}

// command returns a command whose first argument is the temporary key.
func (v *longValue) command(name string, args ...[]byte) importstep.Command {
	return importstep.Command{DB: v.db, Args: append([][]byte{[]byte(name), v.temporary}, args...)}
}

func (v *longValue) put(name string, args ...[]byte) error { return v.to.put(v.command(name, args...)) }

func (v *longValue) add(rec *rdb.Record) error {
	switch v.size += rec.Size; {
	case rec.Value == nil:
		return nil
	case rec.Kind == rdb.List:
		return v.decode(rec.Value, v.push)
	case rec.Part != rdb.LastPart:
		return spoolError(v.nodes.add(rec.Value))
	}
	if err := v.put("RESTORE", []byte(temporaryTTL), rec.Value, wordReplace); err != nil {
		return err
	}
	for nodes, err := range v.nodes.parts() {
		if err != nil {
			return spoolError(err)
		}
		if err := v.decode(nodes, v.addEntries); err != nil {
			return err
		}
	}
	return v.decode(rec.Value, func(o *rdb.Object) error { return v.setCounters(*rec.Head, o.Stream) })
}

// decode calls send with each piece of a payload, and renews the temporary key's deadline.
func (v *longValue) decode(payload []byte, send func(*rdb.Object) error) (err error) {
	invalid := rdb.DecodeUnlimited(payload, func(o *rdb.Object) bool {
		if err = send(o); err == nil {
			err = v.put("PEXPIRE", []byte(temporaryTTL))
		}
		return err == nil
	})
	if err == nil && invalid != nil {
		return errCorruptPart
	}
	return err
}

// push appends to a list. Only the first command creates the key, so the final RENAME fails if it was evicted meanwhile.
func (v *longValue) push(o *rdb.Object) error {
	switch {
	case len(o.Items) == 0:
		return nil
	case v.started:
		return v.put("RPUSHX", o.Items...)
	}
	v.started = true
	return cmp.Or(v.put("DEL"), v.put("RPUSH", o.Items...))
}

func formatID(id rdb.ID) []byte { return fmt.Appendf(nil, "%d-%d", id.MS, id.Seq) }

func (v *longValue) addEntries(o *rdb.Object) error {
	c := v.command("XADD", []byte("NOMKSTREAM"))
	fixed := len(c.Args)
	for _, node := range o.Stream.Nodes {
		for _, e := range node.Entries {
			if v.count++; v.count == 1 {
				v.first = e.ID
			}
			c.Args = append(c.Args[:fixed], formatID(e.ID))
			for i, item := range e.Items {
				if e.Same {
					c.Args = append(c.Args, node.Fields[i])
				}
				c.Args = append(c.Args, item)
			}
			if err := v.to.put(c); err != nil {
				return err
			}
		}
	}
	return nil
}

// setCounters gives the stream its metadata, as RESTORE would.
func (v *longValue) setCounters(h rdb.StreamHead, s *rdb.StreamObject) error {
	added := strconv.AppendUint(nil, max(h.EntriesAdded, v.count), 10)
	err := v.put("XSETID", formatID(h.Last), []byte("ENTRIESADDED"), added, []byte("MAXDELETEDID"), formatID(h.MaxDeleted))
	for i := 0; s.Uncounted && i < len(s.Groups) && err == nil; i++ {
		g := &s.Groups[i]
		c := importstep.Command{DB: v.db, Args: client.Args("XGROUP", "SETID", string(v.temporary), string(g.Name), string(formatID(g.Last)), "ENTRIESREAD")}
		c.Args = append(c.Args, strconv.AppendInt(nil, v.entriesRead(g.Last, h.Last), 10))
		err = v.to.put(c)
	}
	return err
}

// entriesRead returns the read count of a group in a stream that has none, or -1 if it is unknown.
func (v *longValue) entriesRead(delivered, last rdb.ID) int64 {
	switch order := cmp.Or(cmp.Compare(delivered.MS, v.first.MS), cmp.Compare(delivered.Seq, v.first.Seq)); {
	case delivered == last:
		return int64(v.count)
	case order <= 0:
		return int64(order + 1)
	}
	return -1
}

// finish renames the temporary key in a single step, unless one of its commands has failed.
func (v *longValue) finish(rec *rdb.Record, ifAbsent bool) error {
	failures, err := v.to.flush()
	if err != nil {
		return err
	}
	if failures == v.failures {
		v.rename(rec, ifAbsent)
	}
	v.to.add(v.command("DEL"))
	failures, err = v.to.flush()
	if v.to.keys.sent++; failures != v.failures {
		v.to.keys.rejected++
	}
	return err
}

func (v *longValue) rename(rec *rdb.Record, ifAbsent bool) {
	expire := v.command("PERSIST")
	if rec.Expires != 0 {
		expire = v.command("PEXPIREAT", strconv.AppendInt(nil, rec.Expires, 10))
	}
	if !ifAbsent {
		expire.Args[1] = rec.Key
		v.to.add(v.command("RENAME", rec.Key))
		v.to.add(expire)
		return
	}
	v.to.add(importstep.Command{DB: v.db, Args: [][]byte{[]byte("PERSIST"), rec.Key}, IfAbsent: true}) // only counts a kept key
	if rec.Expires == 0 || rec.Expires > time.Now().UnixMilli() {
		v.to.add(expire)
		v.to.add(v.command("RENAMENX", rec.Key))
	}
}

// longCommands returns examples of the commands that putPart sends for a value, to check the user's permissions.
func longCommands(rec *rdb.Record) []importstep.Command {
	v, one := longValue{db: rec.DB, temporary: temporaryName(rec.Key)}, []byte("1")
	all := []importstep.Command{
		v.command("DEL"), v.command("PEXPIRE", one), v.command("PEXPIREAT", one), v.command("PERSIST"), v.command("RENAME", rec.Key), v.command("RENAMENX", rec.Key),
	}
	if rec.Kind == rdb.List {
		return append(all, v.command("RPUSH", one), v.command("RPUSHX", one))
	}
	return append(all, v.command("XADD", one, one, one), v.command("XSETID", one))
}
