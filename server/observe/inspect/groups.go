package inspect

import (
	"context"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// healthTimeout allows for another group's diagnosis during a partition.
const healthTimeout = 2*queryTimeout + probeTimeout

func (in *Inspector) handleHealth(context.Context, api.Empty) (diagnosis.GroupHealth, error) {
	r := in.DiagnoseGroup()
	return r.GroupHealth(), nil
}

// listGroups returns all groups, with the health of the other active groups.
func (in *Inspector) listGroups() (groups []diagnosis.Group) {
	for _, g := range in.cfg.Groups.List(context.Background()) {
		groups = append(groups, diagnosis.NewGroup(&g))
	}
	ctx, cancel := context.WithTimeout(context.Background(), healthTimeout)
	defer cancel()
	own := in.cfg.Sharding()
	var wg sync.WaitGroup
	for i := range groups {
		if g := &groups[i]; g.Name != own.Group && g.Status == shard.Active && own.GroupStatus == shard.Active {
			wg.Go(func() {
				g.Health, _ = topicHealth.Call(ctx, in.cfg.Groups.Call, g.Name, api.Empty{}) // an older binary refuses the query
			})
		}
	}
	wg.Wait()
	return groups
}
