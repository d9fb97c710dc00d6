package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/commands"
	"github.com/raftkv/raftkv/server/memory"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/inspect"
	"github.com/raftkv/raftkv/server/observe/stats"
)

// Inspector returns the source of diagnoses and history. The caller runs it.
func (s *Server) Inspector() *inspect.Inspector { return s.commands.Inspect }

// newInspector connects an Inspector to the server's counters.
func (s *Server) newInspector(o *Options, rep Replicator) *inspect.Inspector {
	var importing atomic.Bool
	s.shared.Machine.OnSettings(func(state *system.State) { importing.Store(state.Importing() != system.SharedImport) })
	await := o.Await
	if await == nil {
		await = func(_ context.Context, d time.Duration) { sleep.For(s.shared.Stopping, d) }
	}
	return inspect.New(inspect.Config{
		NodeID: o.NodeID, Cluster: rep, Queries: o.Queries, Hot: &s.shared.HotKeys, Await: await, Log: o.Logger,
		Slowlog: s.shared.Slowlog, Events: o.Events, Groups: o.Groups,
		Sharding: func() diagnosis.Sharding { return s.sharding(o) },
		Archive:  func() diagnosis.ArchiveCheck { return inspect.ArchiveCheck(o.Archiver.Status()) },
		Counters: func() inspect.Counters { return s.counters(rep) },
		Describe: func(n *diagnosis.Node) {
			n.Version, n.Started, n.ImportOpen = o.Version, s.shared.Started, importing.Load()
			n.EncryptionKey = string(o.Backups.Keys.Primary())
			n.Priority = s.commands.LeaderPriority.Load()
			n.Loading = s.shared.Loader != nil && s.shared.Loader.Loading()
			if o.Schedule != nil {
				st := o.Schedule.Status()
				n.Backup = &diagnosis.Backup{Every: o.Schedule.Every.Seconds(), Running: st.Running, Failing: st.Failing, CredentialsError: st.Credentials.Error}
				if st.Last != 0 {
					n.Backup.Last = time.Unix(st.Last, 0)
				}
			}
			if st := o.Archiver.Status(); st.Enabled {
				n.Archive = &diagnosis.Archive{Index: st.Index, Last: st.Time, Lag: st.Lag.Seconds(), Error: st.Error}
				if st.Writer == o.NodeID {
					n.Archive.ArchiveCheck = inspect.ArchiveCheck(st)
				}
			}
			s.describeSettings(n)
			n.PartialScripts = inspect.PartialScripts(s.shared.Stats, s.shared.Now())
			n.Search, n.Tiering = s.describeSearch(), o.Tiering.Status()
			for _, stall := range s.Exports().Stalls() {
				n.StalledReplicas = append(n.StalledReplicas, diagnosis.StalledReplica{Address: stall.Replica, Reason: stall.Reason, Remedy: stall.Remedy})
			}
			if n.Access = s.describeAccess(); o.Describe != nil {
				o.Describe(n)
			}
		},
	})
}

// sharding describes this node's own group.
func (s *Server) sharding(o *Options) diagnosis.Sharding {
	m := s.shared.Machine
	switch state := m.Shards(); {
	case o.Groups == nil:
	case state.Sharded():
		return diagnosis.Sharding{Group: state.Self, GroupStatus: state.Status, MovesPaused: m.Setting(system.MoveRate) == 0}
	case o.Group != "" && m.ClusterID() == "":
		if _, self, _ := s.shared.Replicator.Leader(); self { // a single node bootstraps at its first proposal
			return diagnosis.Sharding{Group: o.Group, GroupStatus: shard.Waiting}
		}
	}
	return diagnosis.Sharding{}
}

func (s *Server) counters(rep Replicator) inspect.Counters {
	sh := s.shared
	c := inspect.Counters{
		Latency: sh.Stats.DataLatency(), Commands: sh.Stats.DataCalls(),
		Memory:  diagnosis.Memory{Data: sh.Machine.OwnBytes(), Resident: commands.ResidentMemory(), Max: sh.Settings.MaxMemory.Load(), Policy: sh.Evictor.Policy()},
		Clients: diagnosis.Clients{Connected: int64(sh.Clients.Len()), Blocked: s.blockedClients(), Max: sh.Settings.MaxClients.Load()},
	}
	if m := s.commands.Memory.Status(); m.Limit != 0 {
		c.Memory.Limit, c.Memory.Room, c.Memory.SafeMax = m.Limit, m.Own.Room, memory.SafeMaxMemory(m.Limit)
		c.Memory.CacheSize, c.Memory.Critical, c.Memory.Usage = m.Own.CacheSize, m.Own.Critical, m.Usage
	}
	for code, n := range sh.Stats.ErrorTotals() {
		if c.Errors += n; code == "OOM" {
			c.OOM = n
		}
	}
	stuck := func() bool { return rep.SlowEntry().Index != 0 }
	keys, ok := stats.ReadUnlessStuck(stuck, sh.Machine.Stats)
	if c.Evictions = int64(keys.Evicted); !ok {
		c.Evictions = -1
	} else if scripts, ok := stats.ReadUnlessStuck(stuck, sh.Machine.Scripts); ok {
		c.Memory.LoadedScripts, c.Memory.MaxLoadedScripts = scripts.Loaded, scripts.MaxLoaded
	}
	for _, db := range keys.Databases {
		c.Memory.Keys += int64(db.Keys)
	}
	return c
}

// ClientMemory returns the total size of the clients' buffers.
func (s *Server) ClientMemory() int64 { return int64(s.shared.ClientMemory()) }

func (s *Server) blockedClients() int64 { return int64(s.shared.Census.Totals().Blocked) }
