package cluster

import (
	"context"
	"strconv"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/promotion"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
)

// promoter implements api.Promoter.
type promoter struct {
	*promotion.Promoter
	*promotion.Notifier
	admin   *membership.Admin
	watcher *promotion.Watcher
}

func (p promoter) State(ctx context.Context, probe bool) api.PromotionState {
	return p.Promoter.State(ctx, probe)
}

func (p promoter) Demote(ctx context.Context, id string) error { return p.admin.Demote(ctx, id) }

// Promoter returns the node's steps of a promotion or a failback.
func (n *Node) Promoter() api.Promoter { return n.promoter }

// Switches returns a channel that receives a request if the node must move to another cluster. The
// process should then stop the node, apply the request to the data directory, and open a new Node.
func (n *Node) Switches() <-chan api.Switch { return n.promoter.Switches() }

// wirePromotion creates the parts that replace a lost region, and installs their handlers.
func (n *Node) wirePromotion() {
	p := promoter{
		Promoter: &promotion.Promoter{
			Replica: n.state, Machine: n.machine, Trans: n.trans, Book: n.book, Disk: n.disk, Group: n.cfg.Group, Failure: n.cfg.SwitchFailure,
			Groups: n.coordinator, Leadership: n.leadership, Lifecycle: n.lifecycle, Role: n.peers.Role, RecoveryPoint: n.RecoveryPoint,
			CheckSwitch: n.cfg.CheckSwitch,
		},
		Notifier: &promotion.Notifier{
			State: n.state, Tasks: n.tasks, Log: n.log, Machine: n.machine, Trans: n.trans, Leadership: n.leadership, Proposer: n.proposer,
		},
		admin: n.admin,
	}
	p.Init()
	w := &promotion.Watcher{Notifier: p.Notifier, Group: n.cfg.Group, Alive: n.peers.Liveness.Alive, Claimed: n.lifecycle.Claimed}
	p.watcher, n.status.rivals = w, w.Rivals
	n.promoter = p
	n.lifecycle.OnRetire = func(s datadir.Successor) {
		if log := n.launcher.applier.auditLog; log != nil {
			log.Event("retire", map[string]string{"successor": s.Cluster, "last_kept_index": strconv.FormatUint(s.Index, 10)})
		}
	}
	rpc.HandleFrom(n.trans, promotion.TopicNotice, true, func(_ context.Context, from transport.Peer, notice promotion.Notice) (bool, error) {
		return p.HandleNotice(from, notice)
	})
	rpc.HandleFrom(n.trans, promotion.TopicInquiry, true, w.HandleInquiry)
	rpc.HandleAction(n.trans, promotion.TopicForget, false, p.HandleForget)
	rpc.HandleAction(n.trans, membership.TopicDemote, false, n.admin.HandleDemote)
}
