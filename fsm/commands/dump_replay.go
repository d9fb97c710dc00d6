package commands

import (
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/internal/stream"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// isEdgeStream reports whether a key is a stream with a field or value that Redis encodes in two
// incompatible ways, depending on its version.
func isEdgeStream(it keyspace.Item) (found bool) {
	s, is := it.Members.(keyspace.StreamValue)
	if !is {
		return false
	}
	isEdge := func(item []byte) bool { return rdb.IsEdgeItem(len(item)) }
	s.EachNode(func(n stream.Node) {
		found = found || len(n.Entries) > 0 && slices.ContainsFunc(n.Names, isEdge)
		for i := 0; i < len(n.Entries) && !found; i++ {
			n.Entries[i].Each(func(field, value []byte) { found = found || isEdge(field) || isEdge(value) })
		}
	})
	return found
}

// Replay emits the commands that create the streams omitted by Write. It buffers one stream at a
// time and stops at the first error from emit.
func (k *FileKeys) Replay(t rdb.Target, emit func(db int, args [][]byte) error) (err error) {
	for db := 0; db < len(k.dbs) && err == nil; db++ {
		err = k.keys.Each(db, func(it keyspace.Item) (failed error) {
			if !k.keys.Exists(it, k.now) || !isEdgeStream(it) {
				return nil
			}
			s := it.Members.(keyspace.StreamValue)
			payload := t.StreamPayload(nil, s.FilledNodes(), func(w *rdb.StreamWriter) { writeStream(w, s, k.streamClock()) })
			expires := strconv.AppendInt(nil, k.keys.ByWall(it.ExpireAt), 10)
			_, err := rdb.Replay([][]byte{[]byte("RESTORE"), it.Key, expires, payload, []byte("ABSTTL")}, t, func(args [][]byte) {
				if failed == nil {
					failed = emit(db, args)
				}
			})
			if err != nil {
				return err
			}
			return failed
		})
	}
	return err
}
