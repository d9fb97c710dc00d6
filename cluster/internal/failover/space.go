package failover

// checkRejections records whether this node's log, or a log in every quorum, rejects entries for lack of
// space. Without a quorum not even a delete can commit, and the leader's entries in flight would wait
// until there is space, so the clients get an error instead.
func (mon *DiskMonitor) checkRejections() {
	r := mon.State.Raft.Load()
	if r == nil {
		return
	}
	own, quorum := mon.Disk.RejectsEntries(r.LastIndex()), mon.Peers.QuorumRejectsEntries()
	wasOwn, wasQuorum := mon.Disk.LogFull.Swap(own), mon.Disk.QuorumFull.Swap(quorum)
	if own != wasOwn || quorum != wasQuorum {
		mon.State.Changed.Broadcast()
	}
	if quorum {
		mon.Outbox.FailForSpace()
	}
}
