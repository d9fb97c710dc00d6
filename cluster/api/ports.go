package api

// Ports describes a member's client listeners other than the address in the log. Members exchange
// it directly. Each address is host:port, or empty if there is no such listener.
type Ports struct {
	// Standalone indicates that the main port presents a standalone Redis instead of a cluster.
	Standalone bool   `json:",omitempty"`
	Forward    string `json:",omitempty"` // presents a standalone Redis
	Sentinel   string `json:",omitempty"` // presents a Sentinel
	Outside    string `json:",omitempty"` // like the main port, for clients in another network
}

// Referral is the role in which SENTINEL recently advertised a node to a client.
type Referral uint8

// Referral values.
const (
	NotReferred Referral = iota
	AsMaster
	AsReplica
)
