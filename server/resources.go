package server

import (
	"context"
	"maps"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/observe/inspect"
)

var topicResources = api.NewTopic[*struct{}, api.MemberResources]("group.resources", api.JSON{})

// serveResources reports the group's memory, disks and archive to the check that precedes a change of the groups.
func serveResources(o *Options, rep Replicator, policy func() string) {
	api.Handle(o.Queries, topicResources, func(context.Context, *struct{}) (api.MemberResources, error) {
		m := api.MemberResources{ID: o.NodeID, Disk: rep.Local().Disk}
		if archive := o.Archiver.Status(); archive.Enabled {
			m.Archive, m.ArchiveError = o.Archiver.Store.Location(""), archive.Error
		}
		return m, nil
	})
	o.Groups.OnResources(func(ctx context.Context) api.Resources {
		r := api.Resources{MaxMemory: o.Settings.MaxMemory.Load(), Policy: policy()}
		if o.Memory != nil {
			limits := o.Memory.Limits()
			if r.Capacity = max(limits.Capacity, 1); r.Policy != system.NoEviction {
				r.Capacity = api.LowerLimit(r.Capacity, limits.CacheSize)
			}
			if limits.Cold > 0 || limits.Spill > 0 {
				r.Capacity, r.Memory = r.Capacity+limits.Spill, max(limits.Capacity-limits.Cold, 1)
			}
		}
		ctx, cancel := context.WithTimeout(ctx, inspect.ProbeTimeout(rep.Local()))
		defer cancel()
		members := inspect.AskLive(ctx, o.Queries, topicResources, nil)
		for _, id := range slices.Sorted(maps.Keys(members)) {
			r.Members = append(r.Members, members[id])
		}
		return r
	})
}
