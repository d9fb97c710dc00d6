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

func (in *Inspector) handleHealth(context.Context, string, []byte) ([]byte, error) {
	r := in.DiagnoseGroup()
	return encode(r.GroupHealth()), nil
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
				body, err := in.cfg.Groups.Call(ctx, g.Name, topicHealth, nil)
				_ = decode(api.Answer{Body: body, Err: err}, &g.Health) // an older binary refuses the query
			})
		}
	}
	wg.Wait()
	return groups
}
