package diagnosis

import (
	"fmt"
	"strings"
	"time"
)

// diskNotice is how long before a disk with cold values is expected to be full that it is reported.
const diskNotice = 24 * time.Hour

// Tiering describes a node's cold values. Sizes are in bytes.
type Tiering struct {
	Keys   int64 `json:"cold_keys"`
	Cold   int64 `json:"cold_bytes"`   // the part of the data that is on disk
	Pinned int64 `json:"pinned_bytes"` // an estimate of the part that cannot go cold
	Files  int64 `json:"file_bytes"`
	// Capacity is the most data that the volume holds, or 0 if that is unknown.
	Capacity int64 `json:"disk_capacity_bytes"`
	// FullIn is when the disk will be full if the data keeps growing as it has. It is 0 if the data is not growing.
	FullIn float64 `json:"disk_full_in_seconds,omitempty"`

	// These describe the last few seconds. MissRate is the share of the uses of cold values that needed the disk.
	Reads    float64 `json:"disk_reads_per_second"`
	MissRate float64 `json:"miss_rate"`
	ReadP50  float64 `json:"read_p50_ms"`
	ReadP99  float64 `json:"read_p99_ms"`

	// Error is why values cannot go cold at present.
	Error string `json:"error,omitempty"`
}

// check reports a disk that cannot take cold values, or soon will not. t may be nil.
func (t *Tiering) check(add func(code Code, severity Severity, cause, next string)) {
	if t == nil {
		return
	}
	if t.Error != "" {
		add(DiskFull, Warning, " cannot write cold values ("+t.Error+"), so its data can only grow until its memory is full",
			"Free space, or repair the volume.")
	} else if t.FullIn > 0 && t.FullIn < diskNotice.Seconds() {
		add(DiskFull, Notice, " will fill its disk in about "+roughly(max(time.Duration(t.FullIn)*time.Second, time.Minute))+" if the data keeps growing",
			"Grow the volume, delete keys or add a group.")
	}
}

// inMemory returns the size of the data that is not cold.
func (n *Node) inMemory() int64 {
	if n.Tiering == nil {
		return n.Memory.Data
	}
	return max(n.Memory.Data-n.Tiering.Cold, 0)
}

// checkDiskCapacity reports the voter with the smallest volume, if the data nears what that holds before it reaches the
// leader's maxmemory. It returns true if it adds a finding.
func (r *Report) checkDiskCapacity(leader Memory) bool {
	var id string
	var capacity int64
	for _, m := range r.reporting() {
		if t := m.Node.Tiering; m.Voter && t != nil && t.Capacity != 0 && (id == "" || t.Capacity < capacity) {
			id, capacity = m.ID, t.Capacity
		}
	}
	if id == "" || float64(leader.Data) < nearlyFull*float64(capacity) || leader.Max != 0 && leader.Max <= capacity {
		return false
	}
	f := Finding{
		Code: MemoryFull, Severity: Notice, Nodes: []string{id}, Next: "Grow the volume, delete keys or add a group.",
		Cause: fmt.Sprintf("The data takes %s, and the disk of %s holds %s", bytes(leader.Data), id, bytes(capacity)),
	}
	switch {
	case strings.HasPrefix(leader.Policy, "allkeys-"):
		f.Cause, f.Next = f.Cause+": "+leader.Policy+" evicts keys to stay below that.", "Nothing, if this is a cache. Otherwise grow the volume."
	case leader.Data > capacity:
		f.Severity, f.Cause = Warning, f.Cause+": writes are rejected with OOM."
	default:
		f.Cause += ": writes will soon be rejected with OOM."
	}
	r.add(f)
	return true
}
