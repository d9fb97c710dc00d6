package api

// Ports describes a member's client listeners, other than the main address that is recorded in the
// Raft log. Members exchange this information by RPC. Each address is host:port, or empty if there
// is no such listener.
type Ports struct {
	// Standalone indicates that the main port emulates a standalone Redis server instead of Redis
	// Cluster.
	Standalone bool   `json:",omitempty"`
	Forward    string `json:",omitempty"` // listener that emulates a standalone Redis server
	Sentinel   string `json:",omitempty"` // listener that emulates Redis Sentinel
	Outside    string `json:",omitempty"` // like the main port, for clients in another network
	// TrueRole indicates that the member's standalone listeners report it as a replica while it is a
	// follower.
	TrueRole bool `json:",omitempty"`
}
