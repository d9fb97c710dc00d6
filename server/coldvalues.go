package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// The cluster setting system.ColdValues follows the members' flags. A node with data tiering turns it on whenever it is
// off. The home group's leader turns it off once every member of every group has answered that it has no tiering.
//
// A member may restart with tiering between its answer and the leader's entry. It then applies that entry with cold
// values, and turns the setting on again. The same happens to any node that loads a snapshot with tiering while the
// setting is off. The replicas stay identical, because the setting only bounds the time and memory of cold values.

// Both topics report whether the setting is needed: by a member, or by any member of a group.
var (
	topicNodeNeedsCold  = api.NewTopic[api.Empty, bool]("needs-cold-values", api.JSON{})
	topicGroupNeedsCold = api.NewTopic[api.Empty, bool]("group-needs-cold-values", api.GroupJSON{})
)

const (
	// The leader repeats its survey with a backoff between these bounds.
	minColdSurveyInterval, maxColdSurveyInterval = 250 * time.Millisecond, 4 * time.Second
	coldSurveyTimeout                            = 5 * time.Second
)

// serveColdSurveys registers the handlers of the leader's survey.
func (s *Server) serveColdSurveys() {
	if q := s.shared.Queries; q != nil {
		api.Handle(q, topicNodeNeedsCold, func(context.Context, api.Empty) (bool, error) { return s.hasTiering(), nil })
	}
	if g := s.shared.Groups; g != nil {
		api.HandleGroups(g, topicGroupNeedsCold, func(ctx context.Context, _ api.Empty) (bool, error) { return s.groupNeedsColdValues(ctx), nil })
	}
}

func (s *Server) hasTiering() bool { return s.shared.Machine.TieringStats().Enabled }

// manageColdValues runs until the server stops. It turns system.ColdValues on if this node has tiering, and otherwise
// tries to turn it off.
func (s *Server) manageColdValues() {
	wanted, needs, attempt := int64(0), uint64(feature.ColdValuesOff), s.disallowColdValues
	if s.hasTiering() {
		wanted, needs, attempt = 1, feature.ColdValues, s.allowColdValues
	}
	changed := make(chan struct{}, 1)
	s.shared.Machine.OnSettings(func(*system.State) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	differs := func() bool {
		return s.shared.Machine.Version() >= needs && s.shared.Machine.Setting(system.ColdValues) != wanted
	}
	for {
		select {
		case <-changed:
			attempt(differs)
		case <-s.shared.Stopping.Done():
			return
		}
	}
}

// allowColdValues keeps proposing to turn the setting on until it is on. It first waits until there are keys: a node
// with the setting in its log no longer counts as empty, so RAFT.JOIN could not add it to a cluster.
func (s *Server) allowColdValues(isOff func() bool) {
	const keysInterval, minBackoff, maxBackoff = 50 * time.Millisecond, 200 * time.Millisecond, 5 * time.Second
	for s.shared.Machine.Bytes() == 0 && isOff() {
		if !sleep.For(s.shared.Stopping, keysInterval) {
			return
		}
	}
	for backoff := minBackoff; isOff() && s.shared.Home.AwaitCopy(s.shared.Stopping); backoff = min(2*backoff, maxBackoff) {
		if err := s.proposeSetting(system.Value{Name: system.ColdValues, N: 1}); err != nil && backoff == minBackoff {
			s.shared.Log.Warn("cannot enable data tiering in the cluster; retrying", "error", err)
		}
		if !sleep.For(s.shared.Stopping, backoff) {
			return
		}
	}
}

// disallowColdValues tries to turn the setting off for as long as it is on.
func (s *Server) disallowColdValues(isOn func() bool) {
	for interval := minColdSurveyInterval; isOn(); interval = min(2*interval, maxColdSurveyInterval) {
		if _, leads, _ := s.shared.Replicator.Leader(); leads && s.shared.Machine.Shards().IsHome() {
			if err := s.disallowUnlessNeeded(); err == nil {
				s.shared.Log.Info("no member has data tiering; commands no longer pay for cold values")
			}
		}
		if !sleep.For(s.shared.Stopping, interval) {
			return
		}
	}
}

var errColdValuesNeeded = errors.New("a member may have data tiering")

func (s *Server) disallowUnlessNeeded() error {
	ctx, cancel := context.WithTimeout(s.shared.Stopping, coldSurveyTimeout)
	defer cancel()
	if s.groupNeedsColdValues(ctx) {
		return errColdValuesNeeded
	}
	if shards := s.shared.Machine.Shards(); shards.Sharded() {
		for _, g := range shards.Groups {
			if g.Name == shards.Self {
				continue
			}
			if needs, err := topicGroupNeedsCold.Call(ctx, s.shared.Groups.Call, g.Name, api.Empty{}); needs || err != nil {
				return errColdValuesNeeded
			}
		}
	}
	return s.proposeSetting(system.Value{Name: system.ColdValues})
}

// groupNeedsColdValues reports false only if all voters and learners of this group have answered that they have no tiering.
func (s *Server) groupNeedsColdValues(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, coldSurveyTimeout)
	defer cancel()
	if s.hasTiering() || s.shared.Machine.Version() < feature.ColdValuesOff || s.memberNeedsColdValues(ctx) {
		return true
	}
	// The barrier confirms that the list of members is current. It comes after a first survey because it wakes an idle
	// cluster, which is needless if some member has tiering.
	_, err := s.shared.Replicator.ReadBarrier(ctx)
	return err != nil || s.memberNeedsColdValues(ctx)
}

func (s *Server) memberNeedsColdValues(ctx context.Context) bool {
	if s.shared.Queries == nil {
		return false
	}
	replies, err := api.AskLive(ctx, s.shared.Queries, topicNodeNeedsCold, api.Empty{})
	return err != nil || slices.ContainsFunc(replies, func(r api.Reply[bool]) bool { return r.Value || r.Err != nil })
}
