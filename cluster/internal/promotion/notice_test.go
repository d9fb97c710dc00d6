package promotion

import (
	"testing"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

type lifecycle struct{ retired bool }

func (l *lifecycle) Retire(datadir.Successor) error { l.retired = true; return nil }

func TestHandleNotice(t *testing.T) {
	const first, second, dir = "11111111-2222-3333-4444-555555555555", "99999999-2222-3333-4444-555555555555", "88888888-2222-3333-4444-555555555555"
	for _, tt := range []struct {
		name, own, sender string // the clusters of the receiver and the sender
		to                system.OldMember
		retires, follows  bool
	}{
		{"old voter", first, second, system.OldMember{ID: "n1", Cluster: first}, true, false},
		{"named learner", first, second, system.OldMember{ID: "n1", Cluster: first, NewDir: dir}, false, true},
		{"after a failback", second, second, system.OldMember{ID: "n1", Cluster: first}, false, false},
		{"another node at the address", first, second, system.OldMember{ID: "n2", Cluster: first}, false, false},
		{"uninitialized node", "", second, system.OldMember{ID: "n1"}, false, false},
		{"sender without a cluster", first, "", system.OldMember{ID: "n1", Cluster: first}, false, false},
		{"sender in the same cluster", first, first, system.OldMember{ID: "n1", Cluster: first}, false, false},
		{"directory name that is a path", first, second, system.OldMember{ID: "n1", Cluster: first, NewDir: "../x"}, false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d, l := new(datadir.Dir), new(lifecycle)
			d.SetUnsaved(datadir.Identity{NodeID: "n1", Cluster: tt.own})
			p := &Promoter{Replica: &replica.State{ID: "n1", Dir: d}, Machine: fsm.New(), Lifecycle: l}
			p.Init()
			acknowledged, err := p.HandleNotice(transport.Peer{ID: "n4", Cluster: tt.sender, Addr: "h:1"}, Notice{To: tt.to})
			if follows := len(p.Switches()) > 0; l.retired != tt.retires || acknowledged != tt.retires || follows != tt.follows {
				t.Errorf("got retired %t, acknowledged %t, follows %t (%v); want retired %t, follows %t", l.retired, acknowledged, follows, err, tt.retires, tt.follows)
			}
		})
	}
}

func TestSupersedes(t *testing.T) {
	waitsFor := func(m system.OldMember) *system.Promotion { return &system.Promotion{Pending: []system.OldMember{m}} }
	follower := system.OldMember{ID: "n2", Cluster: "old", NewDir: "dir"}
	for _, tt := range []struct {
		name   string
		own    *system.Promotion
		newDir string
		want   bool
	}{
		{"interrupted", waitsFor(follower), "", true},
		{"not promoted", nil, "", false},
		{"finished", &system.Promotion{}, "", false},
		{"each left the other out", waitsFor(system.OldMember{ID: "n2", Cluster: "old"}), "", false},
		{"another learner is missing", waitsFor(system.OldMember{ID: "n3", Cluster: "old", NewDir: "dir"}), "", false},
		{"a later promotion", waitsFor(system.OldMember{ID: "n2", Cluster: "new", NewDir: "dir"}), "", false},
		{"notice to follow", waitsFor(follower), "dir", false},
	} {
		n := Notice{To: system.OldMember{ID: "n1", Cluster: "old", NewDir: tt.newDir}, Promoted: "n2"}
		if got := n.supersedes(tt.own); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}

// A leader may find itself among the pending members, if it was elected before its acknowledgment was logged.
func TestHasBecome(t *testing.T) {
	leader := system.Member{ID: "west3", Raft: "west3:8000", Dir: "new"}
	for _, tt := range []struct {
		name string
		old  system.OldMember
		want bool
	}{
		{"at the same address", system.OldMember{ID: "west3", Raft: "west3:8000"}, true},
		{"a learner that has moved", system.OldMember{ID: "west3", Raft: "10.0.0.3:8000", NewDir: "new"}, true},
		{"an old voter whose ID was reused", system.OldMember{ID: "west3", Raft: "east3:8000"}, false},
		{"another member", system.OldMember{ID: "west1", Raft: "west3:8000"}, false},
	} {
		if got := hasBecome(tt.old, leader); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
