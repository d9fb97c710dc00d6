package backup

import (
	"regexp"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

// Origin identifies the source of an RDB file. It is zero for a file written by Redis.
type Origin struct {
	Cluster string
	Index   uint64
	Time    time.Time
	Group   string // set if the file holds only one of several groups
	// LocalLogin is Source.LocalLogin. Older binaries do not record it.
	LocalLogin bool
}

const auxLocalLogin = "raftkv-local-login"

// clusterID matches a well-formed cluster ID. The contents of an RDB file are untrusted.
var clusterID = regexp.MustCompile(`^[0-9a-f-]{36}$`)

// AddField records an auxiliary field.
func (o *Origin) AddField(name, value string) {
	switch name {
	case "raftkv-cluster-id":
		o.Cluster = clusterID.FindString(value)
	case auxLocalLogin:
		o.LocalLogin = true
	case rdbfile.AuxGroup:
		o.Group = value
	case "raftkv-index":
		o.Index, _ = strconv.ParseUint(value, 10, 64)
	case "raftkv-time-ms", auxBackupTime: // auxBackupTime comes later in the file, so it takes precedence
		ms, _ := strconv.ParseInt(value, 10, 64)
		o.Time = time.UnixMilli(ms).UTC()
	}
}
