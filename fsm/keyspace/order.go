package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Order returns the function that gives each key its position in a Space with the given hash key.
func Order(hashKey [16]byte) func(key []byte) uint64 {
	return (&Space{hasher: dict.NewHasher(hashKey)}).position
}
