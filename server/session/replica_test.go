package session

import (
	"context"
	"io"
	"testing"
)

// replicaFunc is a Replica whose Serve calls the function.
type replicaFunc func()

func (f replicaFunc) Serve(context.Context, io.Writer) error {
	f()
	return nil
}

func (replicaFunc) Hear([][]byte) {}

// A client counts as a replica from before its first byte until the stream ends.
func TestReplicaWhileServed(t *testing.T) {
	s := newSession(newShared(t), Port{}, nil)
	during := false
	err := s.Replicate(replicaFunc(func() { during = s.IsReplica() }))
	if err != nil || !during || s.IsReplica() {
		t.Errorf("a replica while it is served: %v, afterwards: %v; error %v", during, s.IsReplica(), err)
	}
}
