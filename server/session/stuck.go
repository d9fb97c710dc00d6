package session

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp/spec"
)

var errDiskStuck = &api.UnavailableError{Err: api.ErrNoLeader, Cause: "the disk of this node does not respond"}

// SetDiskStuck records whether a read or write of a cold file has been hanging for too long. While the disk is stuck,
// the node refuses every command that may use the data. Calls must not overlap.
//
// When the disk becomes stuck, all clients are disconnected, as if the node had died. The goroutine that hangs in the
// system call cannot reply, and other clients may be waiting for a lock or a conn.Turn that it holds.
func (sh *Shared) SetDiskStuck(stuck bool) {
	if sh.diskStuck.Swap(stuck) == stuck {
		return
	}
	if !stuck {
		sh.Log.Info("the disk of the cold files responds again; serving data")
		return
	}
	sh.Log.Error("a read or write of a cold file does not return; disconnecting all clients, and serving no data until it does; check the disk",
		"after", api.StuckTimeout)
	// diskStuck is already set, so these lists include every client whose command got past the check of diskStuck. The
	// clients are closed in the background, because closing a TLS connection may block.
	for _, s := range sh.Sessions() {
		go s.Kill()
	}
	for _, c := range sh.buffers.HTTPConns() {
		go c.Close()
	}
}

// mayUseDisk reports whether a command may read a cold value, or wait for a command that does.
func (s *Session) mayUseDisk(decl *spec.Command) bool {
	if s.txn != nil { // any other command is only queued
		return decl.Name == "EXEC"
	}
	return decl.Kind != spec.Session || decl.Flags&spec.Stale == 0 && !slices.Contains(statelessCommands, decl.FullName())
}

// refuseForDisk refuses the current command and the rest of the pipeline. A client that follows redirects is sent to the leader.
func (s *Session) refuseForDisk(decl *spec.Command) {
	s.batch.Flush()
	var err error = errDiskStuck
	if leader, ok := s.RedirectTarget(decl, s.args); ok && decl.Kind != spec.Session {
		err = &api.NotLeaderError{Leader: leader}
	}
	s.batch.Refusal, s.batch.Failure = cmp.Or(s.batch.Refusal, err), err
	s.refuse(decl, err)
	s.endCaching(decl)
}
