package command

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// Query describes a Read command that finds its keys by their contents instead of naming them.
type Query struct {
	// Authorize returns an error if a call finds a key that mayRead refuses. It returns nil for an invalid call. If
	// the Authorize field is nil, the handlers must skip the keys that View.MayRead refuses.
	Authorize func(v *keyspace.View, args Args, mayRead func(key []byte) bool) error
	// Part returns one group's share of the result. It travels between nodes, so its encoding must stay compatible.
	Part func(*keyspace.View, Args) ([]byte, error)
	// Merge writes the reply from the parts of all groups, which are untrusted. It may use v only as a meter.
	Merge func(v *keyspace.View, args Args, parts [][]byte, w *resp.Writer) error
}

// ErrQuerySharded is the reply of a Query's Read handler in a cluster with several groups, where it cannot see all keys.
// The server calls that handler only if it has not learned of the groups yet.
const ErrQuerySharded resp.Error = "TRYAGAIN The cluster has just been given several groups"
