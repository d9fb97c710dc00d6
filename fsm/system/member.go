package system

import (
	"errors"
	"fmt"
	"strings"
)

// maxNodeID caps the length of a node ID, which every peer message contains.
const maxNodeID = 64

// CheckNodeID returns an error if id is not a valid node ID.
func CheckNodeID(id string) error {
	if id == "" {
		return errors.New("a node id cannot be empty")
	}
	if len(id) > maxNodeID {
		return fmt.Errorf("a node id has at most %d characters, not %d", maxNodeID, len(id))
	}
	for i, r := range id {
		alnum := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		if !alnum && (i == 0 || !strings.ContainsRune(".-_", r)) {
			return fmt.Errorf("%q cannot name a node: use letters, digits, dot, dash and underscore, a letter or digit first", id)
		}
	}
	return nil
}

// Member is a cluster node and its advertised host:port addresses.
type Member struct {
	ID   string
	Raft string
	RESP string
	HTTP string
	// Learner is set if the node never votes. Any other non-voter is promoted once it has caught
	// up.
	Learner bool
	// Dir names the node's data directory (see DirName). It distinguishes a node that lost its data
	// from its earlier incarnation.
	Dir string
}

// Departure records a removed node until a new incarnation of it joins. A removed data directory
// must never rejoin: two directories with the same node ID would vote twice, and each would lack
// writes that the other acknowledged.
type Departure struct {
	ID  string
	Dir string // as in Member
}
