package session

import (
	"context"
	"io"
	"testing"
)

// served is a Replica that only runs a function.
type served func()

func (f served) Serve(context.Context, io.Writer) error {
	f()
	return nil
}

func (served) Hear([][]byte) {}

// A client is a replica before it gets its first byte, whenever its reader begins. This one has none.
func TestReplicaWhileServed(t *testing.T) {
	s := newSession(newShared(t), nil)
	during := false
	err := s.Replicate(served(func() { during = s.IsReplica() }))
	if err != nil || !during || s.IsReplica() {
		t.Errorf("a replica while it is served: %v, afterwards: %v; error %v", during, s.IsReplica(), err)
	}
}
