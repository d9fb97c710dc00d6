package api

// Ports is how a member serves Redis clients, beyond the address that it has in the log. Members
// tell each other. An address is host:port, and empty if the member has no such port.
type Ports struct {
	// Standalone says that its main port looks like a single Redis, and not like a cluster.
	Standalone bool   `json:",omitempty"`
	Forward    string `json:",omitempty"` // looks like a single Redis
	Sentinel   string `json:",omitempty"` // looks like a Sentinel
	Outside    string `json:",omitempty"` // the main port's twin for clients in another network
}

// Referral says as what SENTINEL has just named a node to a client.
type Referral uint8

// The referrals.
const (
	NotReferred Referral = iota
	AsMaster
	AsReplica
)
