package fsm

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

// useOf predicts what c does with its first key.
func useOf(c *spec.Command) (use keyspace.Use) {
	if c.Kind == spec.Write {
		use = keyspace.Writes
	}
	switch c.Group {
	case spec.Hash, spec.List, spec.SetGroup, spec.SortedSet, spec.Geo, spec.Stream:
		use |= keyspace.InCollection
	}
	switch c.Name {
	case "SET", "SETEX", "PSETEX", "GETEX", "GETDEL", "DEL", "UNLINK", "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT", "PERSIST":
		use |= keyspace.MovesDeadline
	case "ZADD":
		use |= keyspace.FindsScore | keyspace.SetsScore
	case "ZINCRBY":
		use |= keyspace.FindsScore | keyspace.AddsScore
	case "ZREM", "ZRANK", "ZREVRANK", "GEOADD":
		use |= keyspace.FindsScore
	}
	return use
}
