package inspect

import (
	"context"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/stats"
)

func (in *Inspector) handleHealth(context.Context, api.Empty) (diagnosis.GroupHealth, error) {
	r := in.DiagnoseGroup()
	return r.GroupHealth(), nil
}

// PartialScripts returns the scripts that have recently seen only one group, for the node's report.
func PartialScripts(s *stats.Stats, now time.Time) (scripts []diagnosis.PartialScript) {
	for _, p := range s.PartialScripts.Recent(now) {
		scripts = append(scripts, diagnosis.PartialScript{Name: p.Name, Command: p.Command, Calls: p.Calls})
	}
	return scripts
}

// listGroups returns all groups, with the health of the other active groups.
func (in *Inspector) listGroups() (groups []diagnosis.Group) {
	for _, g := range in.cfg.Groups.List(context.Background()) {
		groups = append(groups, diagnosis.NewGroup(&g))
	}
	ctx, cancel := context.WithTimeout(context.Background(), in.healthTimeout())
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
