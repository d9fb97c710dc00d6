package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// stable selects the long election timeout, 1.5 s instead of 300 ms. Tests that assume that
// leadership moves only when they move it use this flag, because a busy machine can stall a node
// for longer than the short timeout. It does not delay a failover after a leader exits.
const stable = "--network=wan"

// longLeaderWait lets requests outlast several elections or a slow bootstrap, for nodes that keep
// the short election timeout.
const longLeaderWait = "--leader-wait=30s"

// startStable starts a cluster with the long election timeout.
func startStable(t *testing.T, size int, flags ...string) *proc.Cluster {
	t.Helper()
	return proc.StartCluster(t, size, append([]string{stable}, flags...)...)
}

// limits selects how a test body that is shared with timing_test.go treats wall time.
type limits bool

const (
	relaxed limits = false // asserts events only, and runs in parallel with other tests
	strict  limits = true  // also enforces time limits, with the default election timeout
)

// within returns how long to wait for an event that the product promises within d. With a d of 0,
// strict polling accepts only the first attempt.
func (l limits) within(d time.Duration) time.Duration {
	if l == strict {
		return d
	}
	return proc.Timeout
}

// network returns the flag that sets the election timeout.
func (l limits) network() string {
	if l == strict {
		return "--network=lan"
	}
	return stable
}

func argsOfRDB(line string) (args []any) {
	for word := range strings.FieldsSeq(line) {
		args = append(args, word)
	}
	return args
}

// retry runs an idempotent command until it succeeds. It is for nodes whose --leader-wait is so
// short that a busy machine can exceed it.
func retry(t *testing.T, n *proc.Node, args ...any) (reply any) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, fmt.Sprintf("%s: %v", n.ID, args), func() (err error) {
		reply, err = n.Do(args...)
		return err
	})
	return reply
}

// words splits a line into arguments. Within an argument, ␣ stands for a space and ⏎ for a
// newline.
func words(line string) (args []any) {
	for _, w := range strings.Fields(line) {
		args = append(args, strings.NewReplacer("␣", " ", "⏎", "\n").Replace(w))
	}
	return args
}
