package datadir

import (
	"os"
	"os/user"
	"strconv"
	"time"
)

// Provenance describes the offline operation that has created a cluster, for the audit log.
type Provenance struct {
	Operation string    `json:"operation"` // such as "restore" or "recover"
	Time      time.Time `json:"time"`
	User      string    `json:"user"` // of the operating system
	Host      string    `json:"host"`
	Former    string    `json:"former,omitempty"` // UUID of the cluster whose log the new cluster continues
	Index     uint64    `json:"index"`            // log index of the new cluster's first state
	// ClientUser and ClientAddress are set if a client has asked a node for the operation.
	ClientUser    string `json:"client_user,omitempty"`
	ClientAddress string `json:"client_address,omitempty"`
}

// NewProvenance describes an operation that this process performs now.
func NewProvenance(operation, former string, index uint64) *Provenance {
	p := &Provenance{Operation: operation, Time: time.Now().UTC().Truncate(time.Millisecond), User: strconv.Itoa(os.Getuid()), Former: former, Index: index}
	if u, err := user.Current(); err == nil {
		p.User = u.Username
	}
	p.Host, _ = os.Hostname() // may stay empty
	return p
}
