package peer

import (
	"io"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

func TestReferralsEndAndAreLimited(t *testing.T) {
	var rs referrals
	now := time.Now()
	for i := range maxReferrals + 1 {
		rs.add(referral{strconv.Itoa(i), api.AsReplica}, now)
	}
	rs.add(referral{"0", api.AsMaster}, now)
	if first, beyond := rs.lookup("0", now), rs.lookup(strconv.Itoa(maxReferrals), now); first != api.AsMaster || beyond != api.NotReferred {
		t.Errorf("the first is %v, the one beyond the limit %v", first, beyond)
	}
	later := now.Add(referralTTL)
	rs.add(referral{"new", api.AsMaster}, later)
	if old, fresh := rs.lookup("0", later), rs.lookup("new", later); old != api.NotReferred || fresh != api.AsMaster {
		t.Errorf("later the first is %v, a new one %v", old, fresh)
	}
}

func TestMissedAfterFirstTimeout(t *testing.T) { synctest.Test(t, testMissedAfterFirstTimeout) }
func testMissedAfterFirstTimeout(t *testing.T) {
	var l Liveness
	ports := api.Ports{Forward: "a:1"}
	l.recordResponse("n2", Progress{Ports: &ports})
	l.RecordFailure("n2", io.EOF, false)
	if m := l.Status("n2"); !m.Alive || !m.Missed || m.Ports != ports || m.Older {
		t.Errorf("silent: %+v", m)
	}
	l.recordResponse("n2", Progress{})
	if m := l.Status("n2"); m.Missed || m.Ports == ports || !m.Older {
		t.Errorf("back with an older binary: %+v", m)
	}
	l.recordResponse("n2", Progress{Ending: true})
	if m := l.Status("n2"); !m.Missed {
		t.Errorf("stopping: %+v", m)
	}
}
