package api

// Verdict is the result of an audit, for a node or for the cluster.
type Verdict string

const (
	// AuditOK means that the node's state, or every node's, is correct.
	AuditOK Verdict = "ok"
	// AuditDiffers means that the node, or some node, has diverged.
	AuditDiffers Verdict = "differs"
	// AuditIncomplete means that no node differs, but some did not respond.
	AuditIncomplete Verdict = "incomplete"
	// AuditUndecided means that the states differ and no state has a majority, because some voters
	// did not respond. It is also the verdict of each node that did respond.
	AuditUndecided Verdict = "undecided"
	// AuditUnknown means that the node's state could not be checked, because the node was
	// unreachable or too far behind.
	AuditUnknown Verdict = "unknown"
)

// AuditReport is the result of comparing the replicas' states at one log index.
type AuditReport struct {
	Index   uint64
	Time    int64  // Unix seconds
	Digest  string // hex SHA-256 of the correct state
	Verdict Verdict
	Nodes   []NodeDigest // sorted by ID
}

// NodeDigest is one node's result in an audit.
type NodeDigest struct {
	ID      string
	Digest  string // empty if unknown
	Verdict Verdict
}
