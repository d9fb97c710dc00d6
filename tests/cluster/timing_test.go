//go:build timing

package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// These tests run the bodies of other tests with their limits on wall time enforced. They are not
// parallel, because they need a quiet machine.

// WAITAOF counts the surviving follower within its timeout of 100 ms.
func TestWaitAOFInTime(t *testing.T) {
	strict.testBlockedReaderAtFollower(t, proc.StartCluster(t, 3, strict.flags()...))
}

// WAIT at a follower counts both replicas within its timeout of 50 ms.
func TestWaitAtAFollowerInTime(t *testing.T) {
	strict.testWaitAndHTTPAtAFollower(t, forwarding(t, strict.flags()...))
}

// No cached value is older than maxStaleness.
func TestCachedValuesAgeLimit(t *testing.T) {
	strict.testCachedValuesAreFresh(t, proc.StartCluster(t, 3, strict.flags()...))
}

// One of two processes with the same identity exits within 5 s.
func TestClonedMemberExitsInTime(t *testing.T) {
	strict.testClonedMember(t, proc.StartCluster(t, 3, strict.flags()...))
}

// Leadership leaves a full disk, and writes are refused or resume, within seconds.
func TestFullDiskInTime(t *testing.T) { testFullDisk(t, strict) }

// Clients get an answer, and a new leader, within 5 s after a disk hangs. A follower whose disk hangs names the next
// leader within 10 s.
func TestHungDiskInTime(t *testing.T) { testHungDisk(t, strict) }

// Nodes that stall repeatedly elect a leader within 15 s.
func TestLeaderHangsWhileOthersStutterInTime(t *testing.T) {
	testLeaderHangsWhileOthersStutter(t, strict)
}

// Normal operations cause no warning at all, not even about a delay.
func TestRoutineOperationsLogNoDelays(t *testing.T) { testRoutineOperationsLogNoWarnings(t, strict) }

// A cluster that only serves logs nothing at all, not even about a delay.
func TestServingHasNoDelays(t *testing.T) { testServingIsQuiet(t, strict) }
