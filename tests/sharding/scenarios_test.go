//go:build integration

package sharding

import (
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// In these lists, the last scenario may leave the cluster unusable.

func TestTwoGroups(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 2, 1)
	reset := func() {
		s.Move(0, resp.Slots/2-1, "home") // before the flush, which holds moves
		s.Move(resp.Slots/2, resp.Slots-1, "g2")
		s.Reset()
	}
	proc.RunScenarios(t, s, reset,
		testFeedsKeepEachKeyInOrderAcrossMoves, // reads the feeds from their start
		testEpochsAndOffsetsOfOtherGroups,
		testRedisLoadsBackupOfAllGroups,
		testSpellCheckCoversAllGroups,
		testSuggestionsAreOrdinaryKeys,
		testDropOfDocumentsOutlivesItsNode,
		testDropMatchesAnOrderOfTheWrites,
		testBusyQueueMoves,
	)
}

func TestGroupsOfTwo(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 2, 2, "--leader-wait", "1m")
	proc.RunScenarios(t, s, s.Reset,
		testMessagesAwaitReplay, // needs nodes without a snapshot
		testRedisClusterTools,
		testMessagesFollowTheirSlot,
	)
}

func TestGroupsOfThree(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 3)
	proc.RunScenarios(t, s, s.Reset,
		testRebalanceSurvivesFailovers, // adds g2
		testIsolatedFormerLeaderNamesAnotherMaster,
		testGroupFailsOverWhileHomeIsDown,
	)
}

func TestStateOfAllGroups(t *testing.T) {
	t.Parallel()
	proc.RunScenarios(t, proc.StartSharded(t, 1, 1), nil,
		testCommonState, // adds g2 and g3
		testApplicationStartsWhileAGroupIsDown,
	)
}

func TestRouterWithTwoGroups(t *testing.T) {
	t.Parallel()
	r := startRouted(t, 2, 1)
	proc.RunScenarios(t, r, r.Reset,
		testToolsAtRoutingPorts, // expects fresh metrics
		testRoutedChains,
		testRoutedCommandsOfRedis810,
		testCollectAndAliasesThroughTheRouter,
		testSearchWindowOverRESP3,
		testRoutedSeries,
		testUnblockedRoutedReadReturnsItsSamples,
		testRoutedSubscriberWhileTheFeedEnds,
		testRoutedSubscriberDuringBurst,
		testRoutedSubscriberInATransaction,
		testRoutedRepliesCountAtTheirGroup,
		testRoutedPopHasUnknownOutcome,
		testRoutedScanDoesNotHoldMoves,
		testRemovedGroupDoesNotRoute,
	)
}

func TestRouterWithThreeGroups(t *testing.T) {
	t.Parallel()
	r := startRouted(t, 3, 1)
	proc.RunScenarios(t, r, r.Reset, testRouterOrdersWhatCrossesSlots, testRoutedCommands)
}

func TestRouterWithGroupsOfTwo(t *testing.T) {
	t.Parallel()
	r := startRouted(t, 2, 2, "--leader-wait", "1m")
	proc.RunScenarios(t, r, r.Reset,
		testRouterAwaitsReplay, // needs nodes without a snapshot
		testScriptErrorsAreNoRefusals,
	)
}

func TestRouterThroughFollowers(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 1, "--follower-mode", "forward")
	s.Add("g2", 3)
	s.Move(resp.Slot("g2"), resp.Slot("g2"), "g2")
	proc.RunScenarios(t, s, s.Reset,
		// The first two scenarios need a router that has not yet fallen back on the leader.
		testStoppedChainKeepsItsNode,
		testRoutedSubscriberOutlastsAFailover,
		testRoutedUnknownDoesNotOverwriteLaterWrites,
		testRoutedUnknownIsNotForwardedAgain,
		testRouterLeavesFollowersThatRefuseSessions,
		testRoutedSubscriberLosesItsRelay,
	)
}
