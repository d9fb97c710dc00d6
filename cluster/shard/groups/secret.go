package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
)

// All groups share one cluster secret, which the home group's leader distributes. See ../../secret/DESIGN.md.

// Secrets gives access to the cluster secrets of this node's own group.
type Secrets interface {
	Current() secret.Set
	// Distribute runs on the leader, and makes every member take a step. It returns the generation of a secret that a
	// member holds and that is newer than those of the update, or 0.
	Distribute(context.Context, secret.Update) (newer uint64, err error)
}

// RotateSecret implements api.Groups.
func (c *Coordinator) RotateSecret(ctx context.Context) error {
	switch s, version := cmp.Or(c.Machine.ShardsOrWaiting(c.Name), c.state()), c.Machine.Version(); {
	case s.Status != shard.Active:
		return api.Refusef("group %s is %s: it gets the cluster's secret when it is added", s.Self, s.Status)
	case version == 0: // a node without a cluster has no secret yet
		return nil
	case version < feature.ClusterSecret:
		return api.Refusef("%s", feature.Unavailable(feature.ClusterSecret, version))
	}
	ctx, cancel := context.WithTimeout(ctx, c.LeaderWait+8*callTimeout)
	defer cancel()
	_, err := topicRotate.Call(ctx, c.Call, shard.Home, struct{}{})
	return err
}

// CreateSecret runs on a leader that is about to raise its group to feature.ClusterSecret. It returns nil once the
// group requires a secret that the nodes of all groups have.
func (c *Coordinator) CreateSecret(ctx context.Context) error {
	if s := c.state(); !s.IsHome() {
		if have := c.Secrets.Current(); !have.Required || have.Newest().Generation == 0 {
			return errors.New("the home group has not sent the cluster secret yet")
		}
		return nil
	}
	a := c.admin
	if err := a.secretMu.Lock(ctx); err != nil {
		return err
	}
	defer a.secretMu.Unlock()
	// Storing a secret locks out older binaries, so all groups must be ready for that.
	if _, err := a.planUpgrade(ctx, a.state()); err != nil {
		return err
	}
	newest := a.Secrets.Current().Newest() // from an earlier attempt
	if newest.Key == nil {
		newest = secret.New(1)
	}
	return a.shareNewest(ctx, newest)
}

// handleRotate runs on the home group's leader.
func (a *admin) handleRotate(ctx context.Context, _ header, _ struct{}) (none struct{}, err error) {
	if err := a.secretMu.Lock(ctx); err != nil {
		return none, err
	}
	defer a.secretMu.Unlock()
	if err := a.Replica.Barrier(ctx); err != nil {
		return none, err
	}
	if s := a.state(); s.Status != shard.Active { // its directory may lack groups
		return none, fmt.Errorf("group %s is %s", s.Self, s.Status)
	}
	if _, err := a.distribute(ctx, secret.Poll, a.Secrets.Current().Newest()); err != nil {
		return none, err
	}
	// Finish an interrupted rotation first, so that repeated failures do not pile up secrets.
	have := a.Secrets.Current()
	if len(have.Secrets) > 1 {
		_, err = a.share(ctx, have.Newest())
	}
	if err == nil {
		err = a.shareNewest(ctx, secret.New(have.Newest().Generation+1))
	}
	if err != nil {
		return none, fmt.Errorf("the rotation is unfinished, so run it again: %v", err)
	}
	a.Log.Info("rotated the cluster secret")
	return none, nil
}

// shareNewest makes s the only secret of all nodes. If another leader's attempt has left a newer one on some node, it
// uses a still newer one instead, because a node that was removed since may have that secret too.
func (a *admin) shareNewest(ctx context.Context, s secret.Secret) error {
	for {
		newer, err := a.share(ctx, s)
		if err != nil || newer == 0 {
			return err
		}
		s = secret.New(newer + 1)
	}
}

// share gives s to all nodes of all groups, and then retires the older secrets. Its result is as for Secrets.Distribute.
func (a *admin) share(ctx context.Context, s secret.Secret) (newer uint64, err error) {
	for _, step := range []secret.Step{secret.Add, secret.Renew, secret.Retire} {
		found, err := a.distribute(ctx, step, s)
		if err != nil {
			return 0, err
		}
		newer = max(newer, found)
	}
	return newer, nil
}

// distribute makes all nodes of all groups take one step.
func (a *admin) distribute(ctx context.Context, step secret.Step, s secret.Secret) (newer uint64, err error) {
	groups := a.state().Groups
	generations := make([]uint64, len(groups))
	if failures := eachGroup(groups, func(i int) (err error) {
		u := secret.Update{Step: step, Secrets: []secret.Secret{s}}
		generations[i], err = topicSecrets.Call(secret.Private(ctx), a.callWithTimeout, groups[i].Name, u)
		return err
	}); failures != "" {
		return 0, errors.New(failures)
	}
	return slices.Max(generations), nil
}

// catchUpWithSecret runs in a home group that was recovered, possibly from a copy that has missed a rotation. If another
// group accepts only its password, it gives all groups a new secret. The caller must hold secretMu.
func (a *admin) catchUpWithSecret(ctx context.Context) error {
	byPassword := secret.ToOutsider(ctx)
	answers := func(ctx context.Context, g shard.Group) bool {
		_, err := topicReport.Call(ctx, a.callOnce, g.Name, reportRequest{})
		return err == nil
	}
	have, groups := a.Secrets.Current(), a.state().Groups
	var missed atomic.Bool
	eachGroup(groups, func(i int) error {
		if g := groups[i]; have.Required && g.Name != shard.Home && !answers(ctx, g) && answers(byPassword, g) {
			missed.Store(true)
		}
		return nil
	})
	if !missed.Load() {
		return nil
	}
	return a.shareNewest(byPassword, secret.New(have.Newest().Generation+1))
}

// shareWithNewGroup replaces the secrets of a group that is being added with the cluster's. The caller must hold
// secretMu until the directory lists the group.
func (a *admin) shareWithNewGroup(ctx context.Context, c api.GroupChange) error {
	have := a.Secrets.Current()
	if !have.Required { // CreateSecret will include the group
		return nil
	}
	for _, step := range []secret.Step{secret.Add, secret.Renew, secret.Replace} {
		u := secret.Update{Step: step, Secrets: have.Secrets}
		if _, err := topicSecrets.Call(secret.Private(ctx), a.at(c.Raft), c.Name, u); err != nil {
			return fmt.Errorf("a new group needs cluster version %d and the cluster secret: %w", feature.ClusterSecret, err)
		}
	}
	return nil
}

// handleSecrets does not require the caller to be in the directory, which a waiting group lacks, and which does not list
// a recovered home group yet. The transport has checked that the caller may administer the cluster.
func (a *admin) handleSecrets(ctx context.Context, _ header, u secret.Update) (newer uint64, err error) {
	return a.Secrets.Distribute(ctx, u)
}
