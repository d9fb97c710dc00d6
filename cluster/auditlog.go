package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
)

// An AuditLog learns what the state machine cannot report. Only Sync may block.
type AuditLog interface {
	// Begin announces the cluster whose entries follow. made is nil unless an offline tool has created the cluster.
	Begin(cluster string, made *api.Provenance)
	// Configured reports the Raft configuration that was committed at index.
	Configured(index uint64, voters, learners []string)
	// Restored reports that a snapshot has taken the node from one applied index to another.
	Restored(from, to uint64)
	// Sync is called before a snapshot at index is written. It must return within seconds.
	Sync(ctx context.Context, index uint64)
	// Event reports a change that this node makes outside the Raft log.
	Event(name string, fields map[string]string)
}

// SetAuditLog gives the node an audit log. It must be called before Start.
func (n *Node) SetAuditLog(log AuditLog) { n.launcher.applier.auditLog = log }

// syncAuditLog calls Sync if the node has an audit log.
func (n *Node) syncAuditLog(ctx context.Context, index uint64) {
	if log := n.launcher.applier.auditLog; log != nil {
		log.Sync(ctx, index)
	}
}

func reportConfiguration(log AuditLog, index uint64, c raft.Configuration) {
	var voters, learners []string
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, string(s.ID))
		} else {
			learners = append(learners, string(s.ID))
		}
	}
	log.Configured(index, voters, learners)
}

// auditedSnapshot syncs the audit log first, because a restart does not replay the entries that a snapshot covers.
type auditedSnapshot struct {
	raft.FSMSnapshot
	ctx   context.Context
	log   AuditLog
	index uint64
}

// Persist implements raft.FSMSnapshot.
func (s auditedSnapshot) Persist(sink raft.SnapshotSink) error {
	s.log.Sync(s.ctx, s.index)
	return s.FSMSnapshot.Persist(sink)
}
