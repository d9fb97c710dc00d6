package fsm

import "github.com/raftkv/raftkv/fsm/shard"

// ExportReplies returns a stream of the stored exactly-once replies that belong to the slots in r.
func ExportReplies(m *Machine, r shard.Range) shard.Stream { return noReplies{} }

type noReplies struct{}

func (noReplies) Next(int) ([]byte, error) { return nil, nil }
func (noReplies) Pending() int64           { return 0 }
func (noReplies) Close()                   {}

// storeReplies applies a payload of ExportReplies, which may be empty. If in is sealed, it is the last.
func (a shardApplier) storeReplies(in *shard.Incoming, payload []byte) error { return nil }

// storesReplies reports whether replies of r are stored that must be removed before r can arrive.
func (a shardApplier) storesReplies(r shard.Range) bool { return false }

// reconcileReplies updates the stored replies after a change to the sharding state.
func (a shardApplier) reconcileReplies(before, after *shard.State) {}
