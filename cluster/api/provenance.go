package api

import "time"

// Provenance describes the offline operation that has created a cluster. It mirrors datadir.Provenance.
type Provenance struct {
	Operation  string
	Time       time.Time
	User, Host string
	Former     string
	Index      uint64

	ClientUser, ClientAddress string
}
