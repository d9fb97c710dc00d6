package takeover

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
)

// intentTTL is how long a candidate keeps rivals from starting. It covers storing the term on a slow disk.
const intentTTL = 2 * time.Second

// A Request asks a voter to take over from a leader.
type Request struct {
	From replica.LeaderTerm
	// Linked indicates that the leader in From can transfer leadership: it is not halted, and reaches the receiver.
	Linked bool
}

// intent records that this node is about to replace a leader.
type intent struct {
	from replica.LeaderTerm
	at   time.Time
}

var (
	// TopicTakeOver calls HandleTakeOver on another voter.
	TopicTakeOver = rpc.NewTopic[Request, struct{}](rpc.KindTakeOver)
	// TopicIntent calls HandleIntent on another voter.
	TopicIntent = rpc.NewTopic[replica.LeaderTerm, bool](rpc.KindIntent)
)

// HandleTakeOver makes this node the leader. It prefers a transfer, which leaves no write with an unknown
// outcome, and which no longer log can defeat. Otherwise it starts an election.
func (w *Watcher) HandleTakeOver(ctx context.Context, r Request) error {
	if now, known := w.State.LeaderTerm(); known && now.Leader == r.From.Leader {
		r.From = now // a leader that keeps stalling may have been elected again since the survey
	}
	allowed := func() bool {
		return w.report().CanLead && r.From.Leader != w.State.ID && w.State.Raft.Load().CurrentTerm() == r.From.Term
	}
	if !allowed() || w.intends(r.From) {
		return api.Refusef("the leader has changed, or this node may not lead or is already taking over")
	}
	w.intent.Store(&intent{r.From, time.Now()})
	if w.hasRival(ctx, r.From) {
		w.intent.Store(nil)
		return api.Refusef("another voter is taking over")
	}
	if r.Linked {
		transfer, cancel := context.WithTimeout(ctx, w.transferTimeout())
		defer cancel()
		_ = w.Transferer.Request(transfer, r.From.Leader) // if the transfer fails, allowed stays true
	}
	if allowed() && w.State.Raft.Load().State() == raft.Candidate { // it would ignore CampaignNext, and keep asking for pre-votes
		w.Trans.Resign(ctx, r.From.Term)
	}
	if allowed() && !w.Trans.CampaignNext(ctx) {
		w.intent.Store(nil)
		return api.Refusef("this node is too busy to campaign")
	}
	return nil
}

// transferTimeout returns how long this node waits for the leader to transfer leadership to it.
func (w *Watcher) transferTimeout() time.Duration {
	write, _ := w.Peers.Disk.LastWrites()
	return 2*w.budget(0) + replica.StoreTime(write)
}

// hasRival announces this node's intent, and reports whether another voter has one too. Each candidate records
// its intent before it asks, so two that reach each other cannot both proceed and split the vote.
func (w *Watcher) hasRival(ctx context.Context, from replica.LeaderTerm) bool {
	// Notify the leader without waiting for it. It cannot be a rival, and is often unreachable.
	go w.announce(w.Tasks.Ctx, from.Leader, from)
	others := slices.DeleteFunc(w.State.OtherVoters(), func(id string) bool { return id == from.Leader })
	return len(collect(others, func(id string) (struct{}, bool) { return struct{}{}, w.announce(ctx, id, from) })) > 0
}

// announce tells voter id that the given leader is being replaced, and reports whether id is replacing it too.
func (w *Watcher) announce(ctx context.Context, id string, from replica.LeaderTerm) (rival bool) {
	ctx, cancel := context.WithTimeout(ctx, w.budget(0)/3)
	defer cancel()
	rival, err := TopicIntent.Call(ctx, rpc.ByID(w.Trans), id, from)
	return err == nil && rival
}

// HandleIntent reports whether this node too is replacing the given leader. That leader itself goes on probation, or
// its longer log could win it the next election. The other voters pass the intent on to the leader, because the
// candidate may be cut off from it.
func (w *Watcher) HandleIntent(_ context.Context, from replica.LeaderTerm) (rival bool, _ error) {
	if from.Leader == w.State.ID {
		w.PutOnProbation(from.Term)
	} else {
		go w.announce(w.Tasks.Ctx, from.Leader, from)
	}
	return w.intends(from), nil
}

func (w *Watcher) intends(from replica.LeaderTerm) bool {
	i := w.intent.Load()
	return i != nil && i.from == from && time.Since(i.at) < intentTTL
}
