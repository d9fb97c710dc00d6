package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
)

func wantUnknown(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, api.ErrUnknownOutcome) {
		t.Errorf("got %v, want an unknown outcome", err)
	}
}

func TestTransferToUnfitVoter(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		for want, change := range map[string]func(*peer.Progress){
			"n2 has a full or stalled disk": func(p *peer.Progress) { p.Short = true },
			"n2 is shutting down":           func(p *peer.Progress) { p.Ending = true },
			"n2 is busy":                    func(p *peer.Progress) { p.Busy = true },
		} {
			nodes[1].misreport(change)
			wantRefusal(t, "transfer", nodes[2].Transfer(background(t), "n2"), want, false)
		}
		nodes[1].stop(t)
		wantRefusal(t, "transfer", nodes[2].Transfer(background(t), "n2"), "n2 does not answer", false)
		nodes[0].write(t, "SET k v")
	})
}

// The target deposes the leader, and falls silent before it has announced its victory.
func TestTransferToFailingVoter(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
		nodes[0].diskLatency, nodes[2].diskLatency = 20*time.Millisecond, 20*time.Millisecond
		startTrio(t, nodes)
		ended := make(chan error, 1)
		go func() { ended <- nodes[0].Transfer(background(t), "n2") }()
		eventually(t, "n1 steps down", func() bool { return nodes[0].peers.Role() != api.Leader })
		nodes[1].stop(t)
		if err := <-ended; err == nil {
			t.Error("the transfer reported success")
		}
	})
}

func TestLeaderFailsDuringForwardedChange(t *testing.T) {
	for name, tt := range map[string]struct {
		kind   transport.Kind
		change func(context.Context, *Node) error
	}{
		"join": {rpc.KindAddNode, func(ctx context.Context, n *Node) error {
			return n.Join(ctx, api.JoinRequest{ID: "n4", Raft: freeAddr()})
		}},
		"leave":        {rpc.KindLeave, func(ctx context.Context, n *Node) error { return n.Leave(ctx, "n3") }},
		"transfer":     {rpc.KindTransfer, func(ctx context.Context, n *Node) error { return n.Transfer(ctx, "n3") }},
		"create token": {rpc.KindToken, func(ctx context.Context, n *Node) error { _, err := n.CreateToken(ctx, time.Hour); return err }},
		"drop tokens":  {rpc.KindToken, func(ctx context.Context, n *Node) error { return n.DropTokens(ctx) }},
	} {
		t.Run(name, simulated(func(t *testing.T) {
			nodes := trio(t)
			received, ended := make(chan struct{}), make(chan error, 1)
			nodes[0].trans.Handle(tt.kind, false, func(ctx context.Context, _ transport.Peer, _ []byte) ([]byte, error) {
				close(received)
				<-ctx.Done()
				time.Sleep(time.Second) // simulated; the connection closes first
				return nil, ctx.Err()
			})
			go func() { ended <- tt.change(background(t), nodes[1].Node) }()
			<-received
			nodes[0].stop(t)
			wantUnknown(t, <-ended)
			time.Sleep(time.Second)
		}))
	}
}

// ErrNoLeader would promise that nothing happened, but the node stays a learner.
func TestQuorumIsLostDuringJoin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, joiner := trio(t), newNode(t, "n4")
		joiner.run(t, "n4")
		joiner.misreport(func(p *peer.Progress) { p.Term = 0 }) // it never catches up
		ended := make(chan error, 1)
		go func() { ended <- nodes[0].Join(background(t), api.JoinRequest{ID: "n4", Raft: joiner.addr}) }()
		time.Sleep(time.Second) // simulated
		nodes[1].stop(t)
		nodes[2].stop(t)
		wantUnknown(t, <-ended)
	})
}

// The departure commits, but the new configuration has no quorum. The disks are slow because hashicorp/raft sends a
// configuration before it adopts it, so an instant reply from n3 could commit it with the old quorum.
func TestQuorumIsLostDuringLeave(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := slowDiskTrio(t)
		nodes[1].stop(t)
		wantUnknown(t, nodes[2].ForceLeave(background(t), "n3"))
	})
}

func TestNotSafeToStopBesideFullDisk(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		nodes[2].misreport(func(p *peer.Progress) { p.Short = true })
		wantRefusal(t, "stop", nodes[1].SafeToStop(background(t)), "n3 has a full or stalled disk", false)
		must(t, nodes[2].SafeToStop(background(t)))
	})
}
