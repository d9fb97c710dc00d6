// Package membership bootstraps clusters, adds and removes members, and raises the cluster version.
// Lifecycle, Joiner and Gatekeeper act for the local node; Admin, Tokens, Distributor and Upgrader act on the leader.
// The package does not handle client requests. See DESIGN.md.
package membership

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// Lifecycle manages the state transitions of the data directory. An uninitialized node either
// bootstraps its own cluster or joins another, and may finally be removed.
type Lifecycle struct {
	State      *replica.State
	Tasks      *task.Group
	Log        *slog.Logger
	Trans      *transport.Transport
	Dir        *datadir.Dir
	JoinAddrs  []string
	Learner    bool             // the node joins as a permanent learner, and never bootstraps
	NewAddress bool             // no peer can know this address, so Listen need not wait
	Keys       *keyring.Keyring // nil without encryption

	Disk      *replica.DiskHealth
	Former    FormerCluster
	StartRaft func() error            // called with mu held
	OnRetire  func(datadir.Successor) // may be nil; called with mu held
	onChange  func(api.Membership)    // may be nil; called with mu held

	mu          sync.Mutex    // held during state transitions
	inviting    string        // guarded by mu; the node that this uninitialized node is inviting
	invitations atomic.Uint64 // accepted invitations, including repeats
	Discovery   discovery
}

// OnChange calls fn with the node's membership, and again after each change, before a new cluster can send the
// node anything. fn must not block.
func (l *Lifecycle) OnChange(fn func(api.Membership)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.onChange = fn
	if id := l.Dir.Identity(); id.State == datadir.Joiner { // an earlier process joined
		fn(api.IsMember)
	} else {
		l.report(id)
	}
}

// report calls the OnChange callback. The caller must hold mu.
func (l *Lifecycle) report(id datadir.Identity) {
	switch {
	case l.onChange == nil:
	case id.Successor != nil:
		l.onChange(api.IsRetired)
	case id.State == datadir.Left:
		l.onChange(api.IsRemoved)
	case id.State == datadir.Bootstrapper:
		l.onChange(api.IsMember)
	case id.State == datadir.Joiner || l.shouldJoin(id):
		l.onChange(api.IsJoining)
	default:
		l.onChange(api.IsStandalone)
	}
}

// Start starts Raft, unless the node is uninitialized or retired.
func (l *Lifecycle) Start() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch id := l.Dir.Identity(); {
	case id.State == datadir.Uninitialized:
		return nil
	case id.Successor != nil:
		if l.logRetired(id); !id.IsStandby() {
			return nil
		}
		// A promotion needs the node's log and members. No peer can reach Raft before it has stopped again.
		if err := l.StartRaft(); err != nil {
			return err
		}
		return l.State.Raft.Load().Stop()
	}
	return l.StartRaft()
}

// Shutdown cancels the node's tasks. It waits for a transition in progress, which may be starting
// Raft; no transition starts Raft afterward.
func (l *Lifecycle) Shutdown() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Tasks.Cancel()
}

// RewriteIdentity writes identity.json again. It reports false if a transition is in progress, which
// writes the file anyway.
func (l *Lifecycle) RewriteIdentity() (tried bool, err error) {
	if !l.mu.TryLock() {
		return false, nil
	}
	defer l.mu.Unlock()
	return true, l.Dir.Save(l.Dir.Identity())
}

// HandleRemoved handles the leader's notice that this node was removed.
func (l *Lifecycle) HandleRemoved(v replica.View) error {
	return l.markRemoved(v, l.invitations.Load())
}

// transition persists a new identity and passes it to the transport. The caller must hold mu.
func (l *Lifecycle) transition(id datadir.Identity) error {
	if err := l.Dir.Save(id); err != nil {
		return fmt.Errorf("data dir: %w", err)
	}
	l.report(id)
	l.State.Changed.Broadcast()
	l.Trans.SetIdentity(l.State.WireIdentity())
	return nil
}

// RequireVersion records version in the data directory, so that older binaries refuse to open it.
func (l *Lifecycle) RequireVersion(version uint64) error {
	if id := l.State.Identity(); id.WithVersion(version).ClusterVersion == id.ClusterVersion {
		return nil
	}
	if err := l.State.CheckVersion(version); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Dir.Save(l.Dir.Identity().WithVersion(version))
}

// Standalone reports whether this node is uninitialized and serving as a cluster of one.
func (l *Lifecycle) Standalone() bool {
	if l.State.Dir.State() != datadir.Uninitialized { // every read asks, so avoid copying the identity
		return false
	}
	id := l.State.Identity()
	return id.State == datadir.Uninitialized && !l.shouldJoin(id) && l.Discovery.Listened.Load()
}

// shouldJoin reports whether an uninitialized node should join a cluster instead of bootstrapping.
func (l *Lifecycle) shouldJoin(id datadir.Identity) bool {
	return l.Learner || len(l.JoinAddrs) > 0 || len(id.Seeds) > 0
}

// seeds returns the unresolved join addresses, excluding this node's own.
func (l *Lifecycle) seeds(id datadir.Identity) []string {
	var all []string
	for _, seed := range append(slices.Clone(l.JoinAddrs), id.Seeds...) {
		if seed != l.Trans.Addr() && !slices.Contains(all, seed) {
			all = append(all, seed)
		}
	}
	return all
}

// checkBootstrap returns an error if an uninitialized node must not bootstrap. It returns
// ErrNoLeader while discovery is still running, which makes callers retry.
func (l *Lifecycle) checkBootstrap() error {
	id := l.State.Identity()
	switch {
	case id.State != datadir.Uninitialized:
		return nil
	case l.Learner:
		return api.Refusef("%s was started with --learner, so it only joins an existing cluster", id.NodeID)
	case len(id.Seeds) > 0:
		return api.Refusef("%s has no data, but members of a cluster (%s) take it for one of theirs: it waits to join them", id.NodeID, id.Seeds[0])
	case !l.Discovery.Listened.Load():
		return api.ErrNoLeader
	}
	return nil
}

// Bootstrap durably turns an uninitialized node into a cluster of one and starts Raft.
func (l *Lifecycle) Bootstrap() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Tasks.Ctx.Err() != nil {
		return api.ErrShutdown
	}
	if l.Dir.Identity().State != datadir.Uninitialized {
		return nil
	}
	if err := l.checkBootstrap(); err != nil {
		return err
	}
	id, err := l.withInitialSecrets(l.Dir.Identity())
	if err != nil {
		return err
	}
	id.State, id.Cluster = datadir.Bootstrapper, id.UUID
	if err := l.transition(id.WithVersion(l.State.InitialVersion)); err != nil {
		return err
	}
	l.Log.Info("bootstrapping a single-node cluster", "cluster", id.Cluster)
	if err := l.StartRaft(); err != nil {
		// The new state is already on disk, so only a restart can recover.
		l.Tasks.Fail(err)
		return err
	}
	return nil
}

// Invitation asks a node to commit to joining a cluster.
type Invitation struct {
	Cluster string
	Inviter string   // ID of the sender
	ID      string   // expected ID of the receiver
	Seeds   []string // Raft addresses of members
	// Known indicates that ID is already a member. A receiver that is still uninitialized has lost
	// its data and must not take the old member's place.
	Known bool
	// Learner keeps the node a non-voter, even if it has to retry the join.
	Learner bool
	// Version is the cluster version.
	Version uint64
	// Incarnation distinguishes this node from earlier nodes with the same ID.
	Incarnation uint64 `json:",omitempty"`
	// FormerDir is the directory of the last such node. Older binaries omit it.
	FormerDir string `json:",omitempty"`
	// Secrets is set if the cluster has a secret.
	Secrets *secret.Set `json:",omitempty"`
}

// outdates reports whether a node that has accepted an earlier invitation needs a new incarnation. If its own is still
// valid it must keep it, because an earlier attempt to admit it may yet commit.
func (r Invitation) outdates(incarnation uint64) bool {
	return r.Incarnation > incarnation && (r.FormerDir == "" || system.Incarnation(r.FormerDir) >= incarnation)
}

// AcceptInvitation durably commits this node to joining the inviter's cluster and never
// bootstrapping its own. It is idempotent. proof is what the inviter has proved.
func (l *Lifecycle) AcceptInvitation(r Invitation, proof secret.Proof) (system.Member, error) {
	if err := l.State.CheckVersion(r.Version); err != nil {
		return system.Member{}, err
	}
	if r.Secrets != nil {
		if err := secret.Check(r.Secrets.Secrets); err != nil {
			return system.Member{}, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	id := l.Dir.Identity()
	switch {
	case l.Tasks.Ctx.Err() != nil:
		return system.Member{}, api.ErrShutdown
	case r.ID != id.NodeID:
		return system.Member{}, api.Refusef("the node at that address is %q, not %q", id.NodeID, r.ID)
	case id.State != datadir.Uninitialized && id.Cluster != r.Cluster:
		return system.Member{}, api.RefuseFinalf("%s already holds cluster %s; POST /join there", id.NodeID, id.Cluster)
	case id.State == datadir.Left:
		return system.Member{}, api.Refusef("%s has left this cluster; start it with a fresh --data-dir", id.NodeID)
	case id.State == datadir.Bootstrapper || id.State == datadir.Joiner:
		err := l.acceptAgain(r, proof)
		return l.State.Self(), err
	case r.Known:
		return system.Member{}, api.RefuseFinalf("%s", lostDiskAdvice(r.ID, r.Version))
	case l.Keys != nil && r.Version < feature.Encryption:
		return system.Member{}, api.RefuseFinalf("%s has an --encryption-key-file, but encryption needs cluster version %d, and the cluster is at %d: finalize with raftkv upgrade first (in a group that is not added yet, give every node a key), or start %[1]s without the key",
			id.NodeID, feature.Encryption, r.Version)
	case l.inviting != "" && (l.inviting != r.Inviter || id.NodeID < r.Inviter):
		return system.Member{}, api.Refusef("%s is inviting a node itself; if two nodes invite each other, the smaller id wins", id.NodeID)
	}
	id.State, id.Cluster, id.Seeds, id.Learner, id.Inviter = datadir.Joiner, r.Cluster, r.Seeds, r.Learner, r.Inviter
	id.Incarnation = r.Incarnation
	id, err := id.WithSecrets(*cmp.Or(r.Secrets, new(secret.Set)), l.Keys)
	if err == nil {
		err = l.transition(id.WithVersion(r.Version))
	}
	if err != nil {
		return system.Member{}, err
	}
	l.invitations.Add(1)
	l.Log.Info("accepted an invitation to a cluster", "cluster", r.Cluster, "inviter", r.Inviter)
	if err := l.StartRaft(); err != nil {
		l.Tasks.Fail(err)
		return system.Member{}, err
	}
	return l.State.Self(), nil
}

// acceptAgain accepts an invitation to the cluster that the node is in already. The caller must hold mu.
func (l *Lifecycle) acceptAgain(r Invitation, proof secret.Proof) error {
	// The node has missed a rotation: it was no member at the time, or its directory is an old copy.
	if id := l.Dir.Identity(); r.Secrets != nil && proof.Kind != secret.ClusterSecret {
		isEmpty := id.State == datadir.Joiner && hasReceivedNothing(id, l.State.Raft.Load())
		if !isEmpty && secret.Compare(r.Secrets.Newest(), id.Secrets().Newest()) < 0 {
			return api.RefuseFinalf("%s has a newer cluster secret than %s, which was removed or is an old copy", id.NodeID, r.Inviter)
		}
		if err := l.saveSecrets(id.WithVersion(r.Version), *r.Secrets); err != nil {
			return err
		}
	}
	// The previous join was canceled, or a failback has emptied the node, whose ID a removed member had.
	if id := l.Dir.Identity(); id.State == datadir.Joiner && r.outdates(id.Incarnation) && hasReceivedNothing(id, l.State.Raft.Load()) {
		id.Incarnation = r.Incarnation
		if err := l.transition(id); err != nil {
			return err
		}
	}
	l.invitations.Add(1)
	return nil
}

// hasReceivedNothing reports whether a joining node is still empty. One that has moved its data aside to join
// has no inviter, and starts with a term.
func hasReceivedNothing(id datadir.Identity, r *replica.RaftNode) bool {
	return r.HasNoState() || id.Inviter == "" && r.LastIndex() == 0
}

// lostDiskAdvice returns the remedy for a member that came back without its data.
func lostDiskAdvice(id string, version uint64) string {
	command, restart := "replace", "start this node again while the command waits"
	if version < feature.ReusedNodeIDs {
		command, restart = "remove", "start this node with a new --node-id and --join"
	}
	return fmt.Sprintf("node id %q is in use by a member, and this node has no data of it: if it is a new node, choose another --node-id; if its disk did not come back, mount it and start the node again; if the disk is lost, run raftkv members %s %s against another member, and %s", id, command, id, restart)
}

// CancelJoin cancels a pending join to a cluster that will never exist, making the node
// uninitialized again. The node gets a new UUID, so its earlier promises never to bootstrap a
// cluster under the old UUID remain valid. CancelJoin fails if the node has Raft state, because the
// cluster then does exist.
func (l *Lifecycle) CancelJoin(cluster string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id, r := l.Dir.Identity(), l.State.Raft.Load()
	if l.Tasks.Ctx.Err() != nil || id.State != datadir.Joiner || id.Cluster != cluster {
		return nil
	}
	if err := r.Stop(); err != nil {
		return err
	}
	if !r.HasNoState() {
		return fmt.Errorf("a peer reports that cluster %s was never bootstrapped, but this node has data from it", cluster)
	}
	l.Disk.SetRaftRunning(false)
	if err := r.Close(); err != nil {
		return err
	}
	// A crash after this point leaves empty stores behind, which the next bootstrap or join
	// replaces.
	if err := l.transition(id.Reset()); err != nil {
		return err
	}
	l.State.Raft.Store(nil)
	l.Log.Warn("the cluster that this node was joining was never bootstrapped; the node is uninitialized again", "cluster", cluster, "invited-by", id.Inviter)
	l.State.Changed.Broadcast()
	return nil
}

// markRemoved records this node's removal and stops Raft. The caller passes the invitation count
// that it read before learning of the removal. If the count has changed since, the node was invited
// back and remains a member.
func (l *Lifecycle) markRemoved(o replica.View, invitations uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := l.Dir.Identity()
	r := l.State.Raft.Load()
	if l.Tasks.Ctx.Err() != nil || r == nil || id.State == datadir.Left || l.invitations.Load() != invitations {
		return nil
	}
	id.State = datadir.Left
	l.Log.Warn("this node was removed from its cluster; stop it, and start it with a fresh --data-dir to join again", "cluster", id.Cluster)
	l.Former.Observe(o)
	if err := l.Dir.Save(id); err != nil {
		return err
	}
	l.report(id)
	l.State.Changed.Broadcast()
	l.Tasks.Go(func() { r.Stop() })
	return nil
}

// Retire durably records that a promotion has replaced this node's cluster, and stops Raft. The node stops
// serving even if it cannot write the record. Retire is idempotent.
func (l *Lifecycle) Retire(successor datadir.Successor) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Tasks.Ctx.Err() != nil {
		return api.ErrShutdown
	}
	id := l.Dir.Identity()
	if id.Successor != nil && !id.IsStandby() {
		return l.Dir.Save(id)
	}
	id.State, id.Successor = datadir.Left, &successor
	l.Dir.SetUnsaved(id)
	if l.logRetired(id); l.OnRetire != nil {
		l.OnRetire(successor)
	}
	l.report(id)
	l.State.Changed.Broadcast()
	if r := l.State.Raft.Load(); r != nil {
		l.Tasks.Go(func() { r.Stop() }) // it waits for a snapshot in progress
	}
	return l.Dir.Save(id)
}

func (l *Lifecycle) logRetired(id datadir.Identity) {
	if id.IsStandby() {
		l.Log.Warn("the promoted learner is silent, so this node serves nothing; start that learner, or run raftkv promote again without it",
			"cluster", id.Cluster, "new-cluster", id.Successor.Cluster)
		return
	}
	l.Log.Warn("this node is retired, because the learners of its cluster were promoted; its log entries after last-kept-index are not in the new cluster; see raftkv help regions",
		"cluster", id.Cluster, "new-cluster", id.Successor.Cluster, "last-kept-index", id.Successor.Index)
}
