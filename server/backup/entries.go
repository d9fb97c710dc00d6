package backup

import (
	"context"
	"time"
)

// An Entry is a scheduled backup in the store.
type Entry struct {
	Name     string    `json:"name"`
	Node     string    `json:"node"` // the node that took it
	Time     time.Time `json:"time"` // when it started
	Finished bool      `json:"finished"`
}

// Entries returns this cluster's scheduled backups, newest first. It is safe for concurrent use.
func (s *Schedule) Entries(ctx context.Context) (entries []Entry, err error) {
	files, err := s.list(ctx)
	for _, f := range files {
		entries = append(entries, Entry{f.name, f.node, f.start, f.finished})
	}
	return entries, err
}
