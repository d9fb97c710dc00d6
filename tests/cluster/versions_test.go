//go:build integration

package cluster

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// versions returns each node's cluster version, and the newest version each node supports as
// reported by the first node.
func versions(nodes []*proc.Node) (at, knows []int64, err error) {
	for _, n := range nodes {
		s, err := n.Status()
		if err != nil {
			return nil, nil, err
		}
		at = append(at, s.ClusterVersion)
		if knows == nil {
			for _, m := range s.Nodes {
				knows = append(knows, m.Knows)
			}
		}
	}
	return at, knows, nil
}

// awaitVersions waits until versions returns at and knows.
func awaitVersions(t *testing.T, nodes []*proc.Node, at, knows []int64) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, fmt.Sprintf("cluster versions %d with binaries that support %d", at, knows), func() error {
		gotAt, gotKnows, err := versions(nodes)
		if err == nil && (fmt.Sprint(gotAt) != fmt.Sprint(at) || fmt.Sprint(gotKnows) != fmt.Sprint(knows)) {
			err = fmt.Errorf("%d and %d", gotAt, gotKnows)
		}
		return err
	})
}
