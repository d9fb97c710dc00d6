// Package forward is a differential test of the claim that a forwarding cluster is one Redis. Each
// client has one connection to a real server and one to a random node of three, and sends the same
// commands on both. Replies and messages are compared after IDs and addresses are normalized. With
// Options.Routed, the three nodes belong to different groups.
//
// A run consists of rounds, each determined by the seed and its number. Clients take turns, so the
// test finds state that is per node or that lags behind a reply. It does not find races between
// concurrent clients. See tests/compat/DESIGN.md for the permitted differences.
package forward

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

// Options configures Run.
type Options struct {
	Against  *realredis.Reference // Redis 8.8 or Valkey 9.1
	Commands int                  // minimum number to compare
	Seed     uint64               // determines the commands and the clients' nodes
	Routed   bool                 // use three groups, between which slots move
	MaxDiffs int                  // stop after this many rounds differ
	Out      io.Writer            // where differences are printed
}

// Result summarizes a run.
type Result struct {
	Rounds, Commands, Messages, Connections, Transfers, Moves int
	Repeated                                                  int // rounds that were repeated after a stall
	Differing                                                 int // rounds that ended in a difference
}

// Summary formats the result.
func (r *Result) Summary() string {
	text := fmt.Sprintf("%d commands and %d messages on %d connections in %d rounds, with %d leadership transfers and %d moves; %d rounds repeated after a stall\n",
		r.Commands, r.Messages, r.Connections, r.Rounds, r.Transfers, r.Moves, r.Repeated)
	if r.Differing > 0 {
		return text + fmt.Sprintf("DIFFERENT: %d rounds\n", r.Differing)
	}
	return text + "no difference\n"
}

// A node leaves a member that is slower than stallTime out of INFO, and stops waiting for the leader
// soon after. A round that differs after so slow a reply is played up to maxAttempts times.
const (
	stallTime   = 250 * time.Millisecond
	maxAttempts = 3
)

// shownLines is the length of the transcript that is printed with a difference.
const shownLines = 40

// Run starts the servers and compares them. It prints differences and counts them in the Result. An
// error means that the comparison could not run.
func Run(o Options) (*Result, error) {
	redis, err := o.Against.Start()
	if err != nil {
		return nil, err
	}
	defer redis.Stop()
	c, err := startCluster(o.Routed)
	if err != nil {
		return nil, err
	}
	defer c.stop()
	result := new(Result)
	for ; result.Commands < o.Commands && result.Differing < o.MaxDiffs; result.Rounds++ {
		for attempt := 1; ; attempt++ {
			r := newRound(&o, redis, c, result)
			r.play()
			if r.failure == nil {
				break
			}
			if r.stalled && attempt < maxAttempts {
				result.Repeated++
				continue
			}
			result.Differing++
			fmt.Fprintf(o.Out, "# seed %d, round %d\n%s\n# %v\n\n", o.Seed, result.Rounds,
				strings.Join(r.transcript[max(0, len(r.transcript)-shownLines):], "\n"), r.failure)
			break
		}
	}
	return result, nil
}
