package archive

import (
	"bytes"
	"context"
	"fmt"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/store"
)

// Stop records that a node which archives to this store has shut down gracefully.
type Stop struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	// Pending is the index of the last change that the node left to another writer, or 0.
	Pending uint64 `json:"pending,omitempty"`
	// Revoked is set once the node has started again.
	Revoked bool `json:"revoked,omitempty"`
}

func (st Stop) name() string { return st.Cluster + ".node-" + st.Node + ".stop" }

// Write replaces the node's record in s.
func (st Stop) Write(ctx context.Context, s store.Store) error {
	return s.Put(ctx, st.name(), appendHeader(nil, st))
}

// ReadStop returns a node's record. If there is none, the error wraps fs.ErrNotExist.
func ReadStop(ctx context.Context, s store.Store, cluster, node string) (st Stop, err error) {
	name := Stop{Cluster: cluster, Node: node}.name()
	b, err := readFile(ctx, s, name)
	if err != nil {
		return st, err
	}
	if err = readHeader(bytes.NewReader(b), &st); err == nil && st.name() != name {
		err = errMisnamed
	}
	if err != nil {
		return Stop{}, fmt.Errorf("%s: %w", s.Location(name), err)
	}
	return st, nil
}

// Halted reports whether the cluster cannot have gone on after the archive's end: h's writer and so many other voters
// have shut down that the rest are no majority, and none of them knew a change after index end. A voter whose record
// is unreadable counts as running.
func (h Head) Halted(ctx context.Context, s store.Store, members []system.Member, end uint64) bool {
	if !h.Stopped {
		return false
	}
	voters, stopped := 0, 0
	for _, m := range members {
		st, err := ReadStop(ctx, s, h.Cluster, m.ID)
		if err == nil && st.Pending > end {
			return false
		}
		if !m.Learner {
			if voters++; m.ID == h.Node || err == nil && !st.Revoked {
				stopped++
			}
		}
	}
	return 2*stopped >= voters
}
