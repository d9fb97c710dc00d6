package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/cluster"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server"
	"github.com/raftkv/raftkv/server/commands"
	"github.com/raftkv/raftkv/server/console"
	"github.com/raftkv/raftkv/server/httpapi"
	"github.com/raftkv/raftkv/server/memory"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/observe/latency"
	"github.com/raftkv/raftkv/server/settings"
)

// usersFile is the file in the data directory that caches the latest set of ACL users.
const usersFile = datadir.UsersFile

func (p *process) openNode() (err error) {
	p.node, err = cluster.Open(cluster.Config{
		NodeID: p.cfg.NodeID, DataDir: p.cfg.DataDir, Join: p.cfg.Join, Learner: p.cfg.Learner, LeaderWait: p.cfg.LeaderWait, Logger: p.log,
		RaftAddr: p.cfg.RaftAddr, RaftAdvertise: p.cfg.RaftAdvertise, Listen: p.listenRaft, Dial: p.dialRaft,
		RESPAdvertise: p.cfg.RESPAdvertise, HTTPAdvertise: p.cfg.HTTPAdvertise, Ports: p.advertised(),
		OnBatch: p.metrics.Batch, OnDiskWrite: func(took time.Duration) { p.latency.Observe(latency.DiskWrite, took) },
		AwaitsArchive: func() bool { return p.backups.archiver.AwaitsBase() },
		DiskReserve:   int64(p.cfg.DiskReserve), AuditInterval: p.cfg.AuditInterval,
		LogStore: logstore.Kind(p.cfg.LogStore), Keys: p.keys, Network: cluster.Network(p.cfg.Network),
		TLS: p.certs.raftTLS(), JoinToken: string(p.cfg.JoinToken), Group: p.cfg.Group, Home: p.cfg.Home,
		JoinPassword: string(p.cfg.JoinPassword), Passwords: p.cfg.Passwords(),
		AutoUpgrade:   p.cfg.AutoUpgrade,
		SwitchFailure: p.restarted.failure, CheckSwitch: p.switcher().Check,
		LeaderPriority: int(p.cfg.LeaderPriority), RetryEntry: p.cfg.RetryEntry, Tap: p.backups.tap(), OwnsProcess: true, DescribeClient: func(id int64) string { return p.server.DescribeClient(id) },
	}, p.machine)
	var netErr *net.OpError
	if errors.Is(err, syscall.EADDRINUSE) || errors.As(err, &netErr) {
		return explainListen("--raft-addr", p.cfg.RaftAddr, err)
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("cannot use data dir %s: %w; fix it, or choose another --data-dir", p.cfg.DataDir, pathErr)
	}
	return err
}

// newServers creates the RESP and HTTP servers.
func (p *process) newServers() {
	p.initBackups()
	p.memory = p.newMemoryBudget()
	p.settings.MaxClients.Store(int64(p.limits.redis))
	for _, d := range settings.InScope(settings.Inert) {
		if value, given := p.cfg.Ignored[d.Name]; given && !p.cfg.Redis.HasEffect(d.Name) {
			p.settings.SetInert(d, value, p.log)
		}
	}
	p.server = server.New(server.Options{
		Mode: p.mode(), NodeID: p.cfg.NodeID, Queries: p.node.Queries, Groups: p.node.Groups, LeaderWait: p.cfg.LeaderWait, Settings: p.settings, Latency: p.latency,
		RequirePass: string(p.cfg.RequirePass), UsersFile: filepath.Join(absPath(p.cfg.DataDir), usersFile), Keys: p.keys,
		SearchDir: filepath.Join(absPath(p.cfg.DataDir), datadir.SearchDir), SearchErrorCodes: p.cfg.SearchErrorCodes,
		SentinelPass: string(p.cfg.SentinelPass), SentinelNoPass: p.cfg.SentinelNoPass, Inherited: p.restarted.inherited,
		Describe: func(n *diagnosis.Node) { p.certs.describe(n); p.describeAuditLog(n) }, DebugCommand: p.cfg.DebugCommand, OnWrite: p.metrics.Write, Logger: p.log,
		Tunnels: p.node.Tunnels, RoutesHTTP: p.cfg.ForwardAddr != "" || p.cfg.SentinelAddr != "",
		Events: p.events, AuditLog: p.auditLog, Group: p.cfg.Group,
		OnMembership: p.node.OnMembership, OnDivergence: p.node.OnDivergence, LoadsAsMember: p.node.LoadsAsMember,
		Process: commands.Process{
			Version: p.version, Commit: p.commit, ConfigFile: p.cfg.ConfigFile, DataDir: absPath(p.cfg.DataDir), TLS: p.certs.configSettings(p.cfg),
			RoomFor: func(clients int64) int64 { return clientCapacity(clients, p.limits.http, p.log) },
			Crash:   p.crash, Stop: p.requestShutdown, Promoter: p.node.Promoter(), LeaderPriority: p.node.LeaderPriority(), Wall: p.node.Wall, SentinelName: p.cfg.SentinelName,
			Files: p.newSaver(), Backups: p.backups.source, Schedule: p.backups.schedule, Archiver: p.backups.archiver, KeyUsage: p.newKeyUsage(), Memory: p.memory, Tiering: p.tiering, Await: ticker.Await, RedisVersion: p.cfg.RedisVersion,
		},
	}, p.node, p.machine)
	p.registerMetrics()
	local := p.server.NewLocal()
	web := console.New(console.Options{
		NodeID: p.cfg.NodeID, Users: p.server, Executor: local, AuditLogin: p.server.AuditLogin, Denies: p.server.ProtectedModeRejects,
		Advertised: p.cfg.HTTPAdvertise, Hosts: p.cfg.HTTPHosts, Secure: p.certs.clients != nil,
	})
	p.http = httpapi.New(httpapi.Options{
		Executor: local, Commands: local, Cluster: p.node, Backups: p.backups.source, Metrics: p.metrics.Handler(), Diagnose: p.server.Inspector().Diagnose,
		Events: p.events, AuditLog: p.auditLog, AuditLogin: p.server.AuditLogin, CertificateUser: p.server.CertificateUser,
		Denies: p.server.ProtectedModeRejects, Users: p.server, Feeds: p.server, CheckStanding: p.server.CheckStanding, Rebuilding: p.server.Rebuilding, Console: web.Wrap,
		MaxValue: local.MaxValue, CheckID: config.CheckNodeID, CheckAddress: config.CheckDialable,
		Secure: p.certs.clients != nil, MaxConnections: p.limits.http, Buffers: p.server.BufferBudget(), MaxBodies: memory.MaxRequests, Logger: p.log,
	})
}

// startEvents creates the node's timeline. It must be called before the node replays its log.
func (p *process) startEvents(ctx context.Context) {
	p.events = events.New(events.Node{ID: p.cfg.NodeID, Machine: p.machine, Barrier: p.node.FollowerBarrier, Peers: p.node.Queries})
	go p.events.Run(ctx, p.log)
	go p.events.WatchElections(ctx, p.node)
}
