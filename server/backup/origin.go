package backup

import (
	"regexp"
	"strconv"
	"time"
)

// Origin is what a file says of where it comes from. It stays empty for a file of Redis.
type Origin struct {
	Cluster string
	Index   uint64
	Time    time.Time
}

// clusterID is what may be shown as one: a file can hold anything.
var clusterID = regexp.MustCompile(`^[0-9a-f-]{36}$`)

// Take adds what an auxiliary field says.
func (o *Origin) Take(name, value string) {
	switch name {
	case "raftkv-cluster-id":
		o.Cluster = clusterID.FindString(value)
	case "raftkv-index":
		o.Index, _ = strconv.ParseUint(value, 10, 64)
	case "raftkv-time-ms", auxTaken: // which comes later
		ms, _ := strconv.ParseInt(value, 10, 64)
		o.Time = time.UnixMilli(ms).UTC()
	}
}
