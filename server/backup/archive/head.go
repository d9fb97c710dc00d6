package archive

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/backup/store"
)

// Head is a hint that saves the nodes from listing the archive. Everything up to Last is durable
// before the head says so.
type Head struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node"` // the writer
	Last    Point  `json:"last"`
	// Start is the index at which the current chain of segments starts.
	Start uint64 `json:"start"`
	// Base is the chain's newest base, and BaseSize its size. Base.Index is 0 if there is none yet.
	Base     Point `json:"base"`
	BaseSize int64 `json:"base_size"`
	// Logged is the size of the segments that were written after Base.
	Logged int64 `json:"logged"`

	// Older binaries ignore and drop the fields below. Times are the cluster's, in Unix milliseconds.

	// Through is a time before which no change after Last was acknowledged.
	Through int64 `json:"through_ms,omitempty"`
	// Due is when the head will be written again, even if the cluster is idle.
	Due int64 `json:"due_ms,omitempty"`
	// Stopped is set if the writer shut down with nothing left to archive.
	Stopped bool `json:"stopped,omitempty"`
	// Group and LocalLogin are as in BaseHeader.
	Group      string `json:"group,omitempty"`
	LocalLogin bool   `json:"local_login,omitempty"`
	// Key is the writer's encryption key, if any. Rekey is set from a change of Key until the next base.
	Key   keyring.ID `json:"key,omitempty"`
	Rekey bool       `json:"rekey,omitempty"`
	History
}

// History is the part of a Head that outlasts a chain. Its slices are replaced, never modified.
type History struct {
	// Oldest is the base from which every state should be restorable. It reveals a deleted first base.
	Oldest Point `json:"oldest,omitzero"`
	// Verified is when a check last found no file that it had yet to read.
	Verified int64 `json:"verified_ms,omitempty"`
	// Gaps holds the newest gaps since Oldest, oldest first. Those of other groups have no indexes.
	Gaps []Gap `json:"gaps,omitempty"`
	// Groups lists the other groups that have owned slots since Oldest, and Absent names the current owners
	// that do not archive to this store. Only the home group sets them.
	Groups []Owner  `json:"groups,omitempty"`
	Absent []string `json:"absent,omitempty"`
	// UsersChanged is the index of the last entry that changed or deleted an existing user.
	UsersChanged uint64 `json:"users_changed,omitempty"`
	// Branches is the cluster's system.Timeline. Below feature.Timelines it has at most the last promotion.
	Branches []system.Branch `json:"branches,omitempty"`
	// Replaces lists the IDs that the writers' data directories had before a promotion or recovery.
	Replaces []string `json:"replaces,omitempty"`
	// Recovered is when the cluster began to archive after a recovery or restore, which may have been made long
	// before. It is 0 after a promotion, which takes effect at once.
	Recovered int64 `json:"recovered_ms,omitempty"`
}

// Owner is a group and the period in which it owned slots.
type Owner struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	From int64  `json:"from_ms,omitempty"` // 0 if it is unknown
	To   int64  `json:"to_ms,omitempty"`   // 0 if it still owns slots
}

// Complete returns the time before which every acknowledged change is at or before Last.
func (h Head) Complete() int64 { return max(h.Through, h.Last.Time) }

// Overdue returns how late the next head is. It is 0 if an older binary wrote the head.
func (h Head) Overdue(now time.Time) time.Duration {
	if h.Due == 0 {
		return 0
	}
	return now.Sub(time.UnixMilli(h.Due))
}

// headGrace is how long after its due time a head is still expected. It allows for a change of writer.
const headGrace = 10 * time.Second

// Expected reports whether a newer head may still follow, so that the cluster may be running.
func (h Head) Expected(now time.Time) bool { return h.Due != 0 && h.Overdue(now) < headGrace }

// Write replaces the head in s.
func (h Head) Write(ctx context.Context, s store.Store) error {
	return s.Put(ctx, h.Cluster+headSuffix, appendHeader(nil, h))
}

// ReadHead returns a cluster's head. If there is none, the error wraps fs.ErrNotExist.
func ReadHead(ctx context.Context, s store.Store, cluster string) (h Head, err error) {
	b, err := readFile(ctx, s, cluster+headSuffix)
	if err != nil {
		return h, err
	}
	if err = readHeader(bytes.NewReader(b), &h); err == nil && h.Cluster != cluster {
		err = errMisnamed
	}
	if err != nil {
		return Head{}, fmt.Errorf("%s: %w", s.Location(cluster+headSuffix), err)
	}
	return h, nil
}
