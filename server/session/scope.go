package session

// SeesCluster reports whether the current command covers the clients of all nodes. A standalone
// Redis has no other nodes, whereas a cluster client asks each node itself.
func (s *Session) SeesCluster() bool { return s.Port().Mode == Standalone && !s.nodeOnly }

// NodeOnly reports whether the current command runs under RAFT.NODE.
func (s *Session) NodeOnly() bool { return s.nodeOnly }

// RunOnNode runs a session command that covers only this node's clients, and writes its reply.
func (s *Session) RunOnNode(args [][]byte) {
	s.nodeOnly = true
	defer func() { s.nodeOnly = false }()
	s.dispatch(args)
}
