package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// In these lists, the last scenario may leave the cluster unusable.

func TestRedirectingCluster(t *testing.T) {
	t.Parallel()
	c := startMultiPortCluster(t, "outside")
	proc.RunScenarios(t, c, c.Reset,
		testOutsideClientsStayOutside,
		testRedirects,
		testTransfer,
		testSlowlogOfForwardedCommand,
		testBlockedClientIsRedirected,
		testMessagesInOneOrder,
		testBlockedWorkerAndNewLeader,
		relaxed.testBlockedReaderAtFollower,
		testRestartWithNewAddresses,
		testSnapshotJoinAndLeave,
	)
}

func TestForwardingCluster(t *testing.T) {
	t.Parallel()
	c := forwarding(t, "--maxmemory", "1gb")
	proc.RunScenarios(t, c, c.Reset,
		testScriptCountsReceivers,
		testForwardingAsTheSameUser,
		testTimeAtAFollower,
		relaxed.testWaitAndHTTPAtAFollower,
		testOwnInvalidations,
		testOneRedisBehindEveryNode,
		testMaxMemoryBelongsToTheCluster,
		testAbortedTransactionHasNoEffect,
		testRemovedNodeForwardsNothing,
	)
}
