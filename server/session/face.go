package session

// Face is how a node presents itself to a client, and what a follower does with the client's
// commands.
type Face uint8

const (
	// Cluster is a node of a Redis cluster with one shard. A follower answers MOVED.
	Cluster Face = iota
	// Standalone is a single Redis. A follower forwards.
	Standalone
)

// Forwards says whether a follower has the session's commands done, instead of naming the leader.
func (s *Session) Forwards() bool { return s.face == Standalone }
