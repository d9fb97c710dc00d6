package session

import (
	"context"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/tidwall/redcon"

	"github.com/raftkv/raftkv/resp/request"
)

// Replica is what a Redis that follows this node is served by.
type Replica interface {
	// Serve is like Download's send.
	Serve(ctx context.Context, w io.Writer) error
	// Hear is called from another goroutine with each command that the replica sends meanwhile,
	// and without arguments whenever anything arrives.
	Hear(args [][]byte)
}

// replicaLimits are enough for REPLCONF ACK.
var replicaLimits = request.Limits{MaxBulk: 1 << 10, MaxCommand: 4 << 10, MaxQuery: 64 << 10}

// Replicate is Download for a client that goes on talking. Its commands are not run.
func (s *Session) Replicate(r Replica) error {
	s.replica.Store(true)
	defer s.replica.Store(false)
	in := &replicaInput{s: s, to: r}
	return s.download(r.Serve, in.listen)
}

// IsReplica says whether the client follows this node by PSYNC or SYNC.
func (c *Client) IsReplica() bool { return c.replica.Load() }

// replicaInput reads what a replica sends. It has a guard of its own, because the session's
// still holds the command that runs.
type replicaInput struct {
	s    *Session
	to   Replica
	over *atomic.Bool
}

// listen is like input.readOn.
func (in *replicaInput) listen(over *atomic.Bool, gone func()) {
	defer gone()
	in.over = over
	reader := request.NewReader(in)
	for {
		frames, err := reader.Next(replicaLimits)
		if err != nil {
			return
		}
		for _, f := range frames {
			if whole, args, _, _, err := redcon.ReadNextCommand(f.Raw, nil); whole && err == nil {
				in.to.Hear(args)
			}
		}
	}
}

func (in *replicaInput) Read(b []byte) (int, error) {
	for !in.over.Load() {
		n, err := in.s.conn.Read(b)
		if n > 0 {
			in.s.active.Store(in.s.Now().UnixMilli())
			in.to.Hear(nil)
			return n, nil
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, err
		}
		_ = in.s.conn.SetReadDeadline(time.Time{}) // the session was woken
	}
	return 0, io.EOF
}
