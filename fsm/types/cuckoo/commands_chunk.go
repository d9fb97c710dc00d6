package cuckoo

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// The iterator that comes with a chunk is 1 for the header, and otherwise 1 plus the offset at which the chunk ends. A
// chunk lies within one table.

const errPosition resp.Error = "Invalid position"

// locate returns the table that holds an offset of the array.
func (h *header) locate(v *keyspace.View, offset int64) (table, bool) {
	v.Spend(h.tables / 8)
	for t := range h.oldestFirst {
		if offset >= 0 && offset < int64(h.end(t)) {
			return t, true
		}
	}
	return table{}, false
}

var declScanDump = command.Command{
	Command: spec.Command{
		Name: "CF.SCANDUMP", Syntax: "key iterator",
		Group: spec.Cuckoo, Keys: sketch.ReadKey, Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(N) with N the size of the chunk",
		Summary: "Returns the next chunk of a cuckoo filter, for CF.LOADCHUNK on RaftKV or Redis.",
	},
	Read: cmdScanDump, Unbounded: sketch.LargeReply,
}

func cmdScanDump(v *keyspace.View, args command.Args, w *resp.Writer) error {
	iterator, err := command.ParseIntMin(args[2], 0, errPosition)
	if err != nil {
		return err
	}
	f, err := sketch.Find[header](v, args[1], errNotFound)
	if err != nil {
		return err
	}
	t, ok := f.Head.locate(v, iterator-1)
	switch w.Array(2); {
	case f.Head.items == 0 || iterator > 0 && !ok:
		w.Int(0)
		w.Null()
	case iterator == 0:
		w.Int(1)
		w.Bulk(f.Head.Append(nil))
	default:
		from, to := t.start, f.Head.end(t) // like Redis, return a small table whole
		if to-from > sketch.MaxChunk {
			from = int(iterator - 1)
			to = min(to, from+sketch.MaxChunk)
		}
		v.Spend(command.CopySteps(to - from))
		w.Int(iterator + int64(to-from))
		w.BulkParts(f.Data.Slices(from, to))
	}
	return nil
}

const loadChunk = "CF.LOADCHUNK"

var declLoadChunk = command.Command{
	Command: spec.Command{
		Name: loadChunk, Syntax: "key iterator data",
		Group: spec.Cuckoo, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM,
		Since: "1.0.0", Cost: "O(N) with N the size of the chunk",
		Summary: "Restores a chunk from CF.SCANDUMP.",
	},
	Write: cmdLoadChunk, Grows: sketch.Creates(parseFirstChunk), Expands: sketch.Creates(parseFirstChunk),
	Effects: command.AsVerbatim,
}

func parseFirstChunk(args command.Args) (header, error) {
	h, ok := header{}.Parse(args[3])
	switch {
	case string(args[2]) != "1":
		return h, errNotFound
	case len(args[3]) != headerLen:
		return h, resp.Error("Invalid header")
	case !ok:
		return h, resp.Error("Couldn't create filter!")
	}
	return h, nil
}

func cmdLoadChunk(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	iterator, ok := decimal.ParseInt(args[2])
	if !ok || iterator == 0 {
		return errPosition
	}
	f, err := sketch.Edit[header](t, args[1], nil)
	switch {
	case err != nil:
		return err
	case f == nil:
		h, err := parseFirstChunk(args)
		if err != nil {
			return err
		}
		return sketch.Create(t, args[1], h, w)
	case iterator == 1:
		return errExists
	}
	data := args[3]
	offset := max(iterator, 0) - 1 - int64(len(data))
	if in, ok := f.Head.locate(&t.View, offset); !ok || len(data) == 0 || iterator-1 > int64(f.Head.end(in)) {
		return resp.Error("Couldn't load chunk!")
	}
	t.Spend(command.CopySteps(len(data)))
	f.Data.Write(int(offset), data)
	t.Changed(args[1])
	w.OK()
	return nil
}
