package commands

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/session"
)

// topicOffsets asks a group's leader for the log index of each member, by node ID.
var topicOffsets = api.NewTopic[struct{}, map[string]uint64]("cluster.offsets", api.GroupJSON{})

const (
	// The offsets of other groups are cached, so that many clients loading the topology cause few calls to those
	// groups.
	offsetsRefreshAge, offsetsMaxAge = time.Second, 10 * time.Second
	// offsetsTimeout allows for a leader with an older binary, which waits up to 100 ms for its members.
	offsetsTimeout = 200 * time.Millisecond
)

// groupOffsets holds log indexes by group and node ID.
type groupOffsets map[string]map[string]uint64

// peerOffsets caches the log indexes of the nodes of other groups.
type peerOffsets = clusterwide.Recent[groupOffsets]

// ServeOffsets answers the other groups' requests for this group's log indexes.
func (srv *Server) ServeOffsets(sh *session.Shared) {
	api.HandleGroups(sh.Groups, topicOffsets, func(context.Context, struct{}) (map[string]uint64, error) {
		return srv.ownOffsets(sh), nil
	})
}

// ownOffsets returns the log indexes of the responsive members, by node ID.
func (srv *Server) ownOffsets(sh *session.Shared) map[string]uint64 {
	applied := sh.Machine.Applied().Index
	offsets := map[string]uint64{sh.NodeID: applied}
	for _, m := range srv.inspector.CachedStatus().Nodes {
		if m.Reachable && m.ID != sh.NodeID {
			offsets[m.ID] = min(m.MatchIndex, applied)
		}
	}
	return offsets
}

// offsets returns the log indexes of the nodes in v, by group and node ID. A group that does not
// answer keeps its last known indexes.
func (s caller) offsets(v *layout) groupOffsets {
	all := make(groupOffsets)
	if v.sharded && s.shared.Groups != nil {
		fetch := func(last groupOffsets) groupOffsets { return fetchOffsets(s.shared, v, last) }
		maps.Copy(all, s.srv.peerOffsets.Get(offsetsRefreshAge, offsetsMaxAge, fetch))
	}
	all[v.own.group] = s.srv.ownOffsets(s.shared)
	return all
}

// fetchOffsets asks the other groups for their log indexes. last is the previous result.
func fetchOffsets(sh *session.Shared, v *layout, last groupOffsets) groupOffsets {
	ctx, cancel := context.WithTimeout(sh.Aborted, offsetsTimeout)
	defer cancel()
	answers := make([]map[string]uint64, len(v.shards))
	var wg sync.WaitGroup
	for i, other := range v.shards {
		if answers[i] = last[other.group]; other == v.own || other.down {
			continue
		}
		wg.Go(func() {
			if offsets, err := topicOffsets.Call(ctx, sh.Groups.Call, other.group, struct{}{}); err == nil {
				answers[i] = offsets
			}
		})
	}
	wg.Wait()
	byGroup := make(groupOffsets)
	for i, other := range v.shards {
		byGroup[other.group] = answers[i]
	}
	return byGroup
}
