package stream

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declXInfo = command.Command{
	Command: spec.Command{
		Name: "XINFO", Group: spec.Stream,
		Since: "5.0.0", Cost: "Depends on the subcommand.",
		Summary: "Inspects streams and their consumer groups.",
	},
	Sub: []command.Command{declXInfoConsumers, declXInfoGroups, declXInfoHelp, declXInfoStream},
}

var declXInfoConsumers = command.Command{
	Command: spec.Command{
		Name: "CONSUMERS", Syntax: "key groupname",
		Group: spec.Stream, Keys: []spec.KeySpec{spec.KeyAt(2, spec.RO|spec.Access)},
		Tips:  []string{"nondeterministic_output"},
		Since: "5.0.0", Cost: "O(N) with N the number of consumers",
		Summary: "Describes the consumers of a group.",
	},
	Read:    cmdXInfoConsumers,
	Selects: selectedEntries,
}

// requireStream returns the stream at key, or an error if it is missing.
func requireStream(v *keyspace.View, key []byte) (*Stream, error) {
	s, ok, err := keyspace.Find[*Stream](v, key)
	if err == nil && !ok {
		err = resp.ErrNoSuchKey
	}
	return s, err
}

func cmdXInfoConsumers(v *keyspace.View, args command.Args, w *resp.Writer) error {
	s, err := requireStream(v, args[2])
	if err != nil {
		return err
	}
	g, ok := s.Group(args[3])
	if !ok {
		return errNoGroupInKey(args[2], args[3])
	}
	w.Array(g.Consumers())
	g.EachConsumer(func(c *Consumer) bool {
		w.Map(4)
		w.BulkString("name")
		w.Bulk(c.Name())
		writeNamedInt(w, "pending", int64(c.Pending()))
		writeNamedInt(w, "idle", max(0, v.Now()-c.Seen))
		inactive := int64(Never)
		if c.Active != Never {
			inactive = max(0, v.Now()-c.Active) // a negative value would mean never
		}
		writeNamedInt(w, "inactive", inactive)
		return true
	})
	return nil
}

func writeNamedInt(w *resp.Writer, name string, n int64) {
	w.BulkString(name)
	w.Int(n)
}

func writeNamedID(w *resp.Writer, name string, id ID) {
	w.BulkString(name)
	writeID(w, id)
}

var declXInfoGroups = command.Command{
	Command: spec.Command{
		Name: "GROUPS", Syntax: "key",
		Group: spec.Stream, Keys: []spec.KeySpec{spec.KeyAt(2, spec.RO|spec.Access)},
		Since: "5.0.0", Cost: "O(N) with N the number of groups",
		Summary: "Describes the groups of a stream.",
	},
	Read:    cmdXInfoGroups,
	Selects: selectedEntries,
}

func cmdXInfoGroups(v *keyspace.View, args command.Args, w *resp.Writer) error {
	s, err := requireStream(v, args[2])
	if err != nil {
		return err
	}
	w.Array(s.Groups())
	s.EachGroup(func(name []byte, g *Group) {
		w.Map(6)
		w.BulkString("name")
		w.Bulk(name)
		writeNamedInt(w, "consumers", int64(g.Consumers()))
		writeNamedInt(w, "pending", int64(g.Pending()))
		writeProgress(v, w, s, g)
	})
	return nil
}

// writeProgress writes the three map entries that describe a group's read position.
func writeProgress(v *keyspace.View, w *resp.Writer, s *Stream, g *Group) {
	writeNamedID(w, "last-delivered-id", g.Last())
	w.BulkString("entries-read")
	writeIntOrNull(w, g.Read(), g.Read() != Unknown)
	lag, ok := s.Lag(g, counting(v))
	w.BulkString("lag")
	writeIntOrNull(w, lag, ok)
}

func writeIntOrNull(w *resp.Writer, n int64, known bool) {
	if known {
		w.Int(n)
	} else {
		w.Null()
	}
}

var declXInfoHelp = command.HelpSubcommand(spec.Stream, "5.0.0")

var declXInfoStream = command.Command{
	Command: spec.Command{
		Name: "STREAM", Syntax: "key [FULL [COUNT count]]",
		BlockNames: [][2]string{{"full_count", "full"}},
		Group:      spec.Stream, Keys: []spec.KeySpec{spec.KeyAt(2, spec.RO|spec.Access)},
		Since: "5.0.0", Cost: "O(log N) with N the number of entries; FULL: O(N) with N the number of what is told",
		Summary: "Describes a stream; with FULL, also its entries and groups.",
	},
	Read:    cmdXInfoStream,
	Selects: selectedEntries,
}

func cmdXInfoStream(v *keyspace.View, args command.Args, w *resp.Writer) error {
	s, err := requireStream(v, args[2])
	if err != nil {
		return err
	}
	options, count := args[3:], int64(10)
	switch {
	case len(options) == 0:
	case len(options) != 1 && len(options) != 3, !command.Is(options[0], "FULL"), len(options) == 3 && !command.Is(options[1], "COUNT"):
		return resp.SubcommandSyntax(args[0], args[1])
	case len(options) == 3:
		n, err := command.ParseInt(options[2])
		if err != nil {
			return err
		}
		if n >= 0 {
			count = n
		}
	}
	if len(options) > 0 {
		writeStreamHead(v, w, s, 2)
		w.BulkString("entries")
		writeRange(w, s, idRange{end: MaxID}, count)
		w.BulkString("groups")
		w.Array(s.Groups())
		s.EachGroup(func(name []byte, g *Group) { writeGroup(w, s, name, fullGroup{g, v, count}) })
		return nil
	}
	writeStreamHead(v, w, s, 3)
	writeNamedInt(w, "groups", int64(s.Groups()))
	w.BulkString("first-entry")
	writeEdge(w, s, s.First())
	w.BulkString("last-entry")
	writeEdge(w, s, s.Top())
	return nil
}

// writeStreamHead starts a map with the entries that describe the stream itself; the caller must
// write the given number of further entries. If radix-tree-keys is above 1, radix-tree-nodes differs
// from the value in Redis, which depends on the shape of its radix tree.
//
// The fields of Redis 8.6 and 8.8 appear only once their feature has been used, because older
// releases of go-redis fail on a field that they do not know. The setting stream-info-all-fields
// makes them always appear.
func writeStreamHead(v *keyspace.View, w *resp.Writer, s *Stream, further int) {
	m := s.Idempotency()
	showsIdempotency := m != nil || configAt(v).allFields
	if showsIdempotency {
		further += idempotencyFields
	}
	w.Map(7 + further)
	writeNamedInt(w, "length", int64(s.Len()))
	writeNamedInt(w, "radix-tree-keys", int64(s.Nodes()))
	writeNamedInt(w, "radix-tree-nodes", int64(s.Nodes()+1))
	writeNamedID(w, "last-generated-id", s.Last())
	writeNamedID(w, "max-deleted-entry-id", s.MaxDeleted())
	writeNamedInt(w, "entries-added", int64(s.Added()))
	writeNamedID(w, "recorded-first-entry-id", s.First())
	if showsIdempotency {
		writeIdempotency(v, w, m)
	}
}

// writeEdge writes the first or last entry, or null if the stream is empty.
func writeEdge(w *resp.Writer, s *Stream, id ID) {
	if e, ok := s.Get(id); ok {
		writeEntry(w, e)
	} else {
		w.Null()
	}
}

// fullGroup is a group in an XINFO STREAM FULL reply. count limits the pending entries shown; 0
// means no limit.
type fullGroup struct {
	*Group
	v     *keyspace.View
	count int64
}

// Streams store log time, so that clock adjustments do not affect idle times. Clients send and
// receive wall time.

// toWall converts a stored time to the wall clock.
func toWall(v *keyspace.View, ms int64) int64 {
	if ms == Never {
		return ms
	}
	return ms + v.Wall() - v.Now()
}

// deliveryTime returns the wall time of p's last delivery, which is 0 if p is released.
func deliveryTime(v *keyspace.View, p Pending) int64 {
	if p.Released() {
		return 0
	}
	return toWall(v, p.Time)
}

// fromWall is the inverse of toWall.
func fromWall(v *keyspace.View, ms int64) int64 {
	if ms == Never {
		return ms
	}
	return ms - (v.Wall() - v.Now())
}

func (g fullGroup) limit(n int) int {
	if g.count > 0 {
		return int(min(int64(n), g.count))
	}
	return n
}

func writeGroup(w *resp.Writer, s *Stream, name []byte, g fullGroup) {
	showsNacked := g.HasQueue() || configAt(g.v).allFields // see writeStreamHead
	if showsNacked {
		w.Map(8)
	} else {
		w.Map(7)
	}
	w.BulkString("name")
	w.Bulk(name)
	writeProgress(g.v, w, s, g.Group)
	writeNamedInt(w, "pel-count", int64(g.Pending()))
	if showsNacked {
		writeNamedInt(w, "nacked-count", int64(g.Released()))
	}
	w.BulkString("pending")
	n := g.limit(g.Pending())
	w.Array(n)
	g.Ascend(ID{}, func(p Pending) bool {
		if n == 0 {
			return false
		}
		n--
		w.Array(4)
		writeID(w, p.ID)
		w.Bulk(g.Owner(p))
		w.Int(deliveryTime(g.v, p))
		w.Int(p.Count)
		return true
	})
	w.BulkString("consumers")
	w.Array(g.Consumers())
	g.EachConsumer(func(c *Consumer) bool {
		writeConsumer(w, g, c)
		return true
	})
}

func writeConsumer(w *resp.Writer, g fullGroup, c *Consumer) {
	w.Map(5)
	w.BulkString("name")
	w.Bulk(c.Name())
	writeNamedInt(w, "seen-time", toWall(g.v, c.Seen))
	writeNamedInt(w, "active-time", toWall(g.v, c.Active))
	writeNamedInt(w, "pel-count", int64(c.Pending()))
	w.BulkString("pending")
	n := g.limit(c.Pending())
	w.Array(n)
	g.AscendOf(c, ID{}, func(p Pending) bool {
		if n == 0 {
			return false
		}
		n--
		w.Array(3)
		writeID(w, p.ID)
		w.Int(toWall(g.v, p.Time))
		w.Int(p.Count)
		return true
	})
}
