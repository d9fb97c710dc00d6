package transport

import (
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Intake shows whether log entries reach a node. Heartbeats do not count. Nodes exchange it as JSON.
type Intake struct {
	// Steps rises whenever a request with entries, or a part of a large request, arrives.
	Steps uint64
	// Copied counts the bytes of snapshots that Raft has read.
	Copied uint64 `json:",omitempty"`
	// Storing is set while entries or a snapshot wait for Raft or the disk, and not for the network.
	Storing bool `json:",omitempty"`
}

// Intake returns this node's current intake.
func (t *Transport) Intake() Intake {
	return Intake{Steps: t.intake.steps.Load(), Copied: t.intake.copied.Load(), Storing: t.intake.storing.Load() > 0}
}

// intakeMeter holds the counters behind Intake.
type intakeMeter struct {
	steps   atomic.Uint64
	copied  atomic.Uint64
	storing atomic.Int32
}

// begin counts req if it carries entries or a snapshot, and reports whether it does. The caller must
// then call end once req is answered.
func (m *intakeMeter) begin(req any) bool {
	switch req := req.(type) {
	case *raft.AppendEntriesRequest:
		if len(req.Entries) == 0 {
			return false
		}
	case *raft.InstallSnapshotRequest:
	default:
		return false
	}
	m.steps.Add(1)
	m.storing.Add(1)
	return true
}

func (m *intakeMeter) end() { m.storing.Add(-1) }

// meteredReader counts the reads that continue a request. A heartbeat arrives in one read.
type meteredReader struct {
	io.Reader
	meter   *intakeMeter
	partial bool // a part of the current request has arrived; reset by the caller
}

func (r *meteredReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if n > 0 && r.partial {
		r.meter.steps.Add(1)
	}
	r.partial = true
	return n, err
}
