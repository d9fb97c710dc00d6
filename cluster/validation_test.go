package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/snapshot"
	"github.com/raftkv/raftkv/fsm/system"
)

// A snapshot that fails validation truncates nothing, is reported, and is retried with a backoff.
func TestUnloadableSnapshotKeepsTheLog(t *testing.T) { simulate(t, testUnloadableSnapshotKeepsTheLog) }
func testUnloadableSnapshotKeepsTheLog(t *testing.T) {
	const complaint = "snapshot failed validation"
	var log logText
	tn := newNode(t, "n1")
	tn.snapshotPolicy = &snapshot.Policy{MinBytes: 10 << 10, MaxBytes: 10 << 10, Idle: 10 << 10, Ticks: 2, Tick: time.Second}
	tn.logs = &log
	tn.run(t, "n1")
	if _, err := tn.system(system.UsersSet(0, system.UserChange{Name: "u", Rules: "on"})); err != nil {
		t.Fatal(err)
	}
	// No command can produce a user without rules, so the test reaches into the state.
	var users *system.Users
	tn.machine.OnUsers(func(u *system.Users) { users = u })
	users.List()[0].Rules = ""
	value := strings.Repeat("v", 20<<10)
	tn.write(t, "SET k "+value)

	eventually(t, "an automatic snapshot fails", func() bool { return log.count(complaint) == 1 })
	time.Sleep(3*snapshot.MinUnloadableBackoff - 5*time.Second)
	if got := log.count(complaint); got != 2 {
		t.Errorf("%d attempts before the end of the second backoff, want 2", got)
	}
	if err := tn.Snapshot(background(t)); err == nil || !strings.Contains(err.Error(), `user "u" has no rules`) {
		t.Errorf("a requested snapshot: got error %v", err)
	}
	if local, at := tn.Local(), tn.Status(t.Context()).SnapshotIndex; !local.Snapshots.Unloadable || !local.Snapshots.Failing || local.Snapshots.Failures == 0 || local.FirstIndex != 1 || at != 0 {
		t.Errorf("got %+v and a snapshot at %d, want an unloadable snapshot and the whole log", local, at)
	}

	if _, err := tn.system(system.UsersSet(1, system.UserChange{Name: "u"})); err != nil {
		t.Fatal(err)
	}
	if err := tn.Snapshot(background(t)); err != nil || tn.Local().Snapshots.Unloadable {
		t.Errorf("after the user was deleted: error %v, %+v", err, tn.Local())
	}
	tn.stop(t)
	tn.run(t, "n1")
	if got := tn.read(t, "GET k"); !strings.Contains(got, value) {
		t.Errorf("after a restart: got %.40q", got)
	}
}
