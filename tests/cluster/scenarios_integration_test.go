//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// In these lists, the last scenario may leave the cluster unusable.

func TestForwardedTraffic(t *testing.T) {
	t.Parallel()
	c := forwarding(t, "--client-output-buffer-limit", "pubsub 128mb 0 0")
	proc.RunScenarios(t, c, c.Reset,
		testHotkeysCountsForwardedCommands,
		testQueryAtTheEndOfATransaction,
		testBlockedReadReturnsItsSamplesAtTheTimeout,
		testRemovalEndsAReadOnAFollower,
		testPipelinesShareCommits,
		testOnceIsForwarded,
		testLargeBlockingCommands,
		testPipelineIsSentBeforeItIsRead,
		testOutputLimitRaisesTheQueuesBetweenNodes,
		testFollowerMakesBurstsWait,
	)
}

func TestForwardingWithFaults(t *testing.T) {
	t.Parallel()
	conf := filepath.Join(t.TempDir(), "redis.conf") // for the last scenario, which sets a limit
	proc.Must(t, os.WriteFile(conf, []byte("maxmemory-policy allkeys-lrm\nmaxmemory-samples 64\nmaxmemory-clients 50%\n"), 0o600))
	c := forwarding(t, "--config", conf)
	proc.RunScenarios(t, c, c.Reset,
		testSubscriberWithAGapIsDisconnected,
		testChainsSurviveTransfers,
		testForwardedWaitsThroughFailovers,
		testForwardingThroughFailovers,
		testDeferredPipelineSurvivesFailover,
		testLoadingNodeThatForwards,
		testForwardingPastAHangingLeader,
		testLeastRecentlyModifiedAfterFailover,
	)
}

func TestMessagesAndLoading(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	proc.RunScenarios(t, c, c.Reset,
		testSubscribeDuringTraffic,
		testMessagesOfScriptsInTheSameOrder,
		testRedisCLISubscribes,
		testFailoverDisconnectsNoSubscriber,
		testMessagesWhileLeadersStop,
		testMessagesWhileLeadersAreKilled,
		testLoadingNodeRedirects,
		testLoadingNodeWaitsForNewPassword,
	)
}

func TestClientsThroughFailovers(t *testing.T) {
	t.Parallel()
	c := startMultiPortCluster(t)
	proc.RunScenarios(t, c, c.Reset,
		testSentinelClientsFindReplicas,
		testSentinelClients,
		testSearchAcrossFailoverAndRestart,
		testOnceOnThreeNodes,
		relaxed.testCachedValuesAreFresh,
		testRollingRestart,
		relaxed.testClonedMember,
	)
}

func TestSentinelPort(t *testing.T) {
	t.Parallel()
	c := startMultiPortCluster(t, "sentinel")
	proc.RunScenarios(t, c, nil,
		testSentinelMatchesRedis, testSentinelClientsFindReplicas, testFormerMasterServesItsSentinelClients, testSentinelClients)
}

func TestSentinelPortAnnouncesForwardingPort(t *testing.T) {
	t.Parallel()
	testSentinelClients(t, startMultiPortCluster(t, "forward", "sentinel"))
}

func TestForwardingPort(t *testing.T) {
	t.Parallel()
	proc.RunScenarios(t, startMultiPortCluster(t, "forward", "outside"), nil, testRueidisOnExtraPorts, testSentinelClientsFindReplicas)
}

func TestFollowersAsReplicas(t *testing.T) {
	t.Parallel()
	c := startMultiPortCluster(t, "forward", "--follower-role=replica")
	proc.RunScenarios(t, c, nil, testSentinelClientsFindReplicas, testSentinelClients)
}

func TestLostMembers(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, "--log-format", "json")
	proc.RunScenarios(t, c, c.Reset, testDeadMemberIsLoggedOnce, testJoinUnderTakenID, testNodeReturnsWithoutItsDisk)
}

func TestExportFromAFollower(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, exporting...)
	proc.RunScenarios(t, c, c.Reset, testEveryServerReplicates, testMigrateBackToRedis)
}
