package commands

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/shard/span"
	"github.com/raftkv/raftkv/server/observe/stats"
	"github.com/raftkv/raftkv/server/session"
)

func infoCommands() []command { return []command{declInfo} }

var declInfo = command{
	Command: spec.Command{
		Name: "INFO", Syntax: "[section [section ...]]", Group: spec.Server, Flags: spec.Loading | spec.Stale,
		Categories: spec.CatDangerous, Since: "1.0.0", Cost: "O(N), where N is the number of nodes and databases",
		Tips:    []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"},
		Summary: "Returns information and statistics, in sections of name:value lines.",
	},
	run: cmdInfo,
}

// infoSections lists the INFO sections in output order. To add a field, add a line to its section's
// method.
var infoSections = []infoSection{
	{"server", "Server", (*infoReport).server},
	{"clients", "Clients", (*infoReport).clients},
	{"memory", "Memory", (*infoReport).memory},
	{"persistence", "Persistence", (*infoReport).persistence},
	{"stats", "Stats", (*infoReport).stats},
	{"replication", "Replication", (*infoReport).replication},
	{"cpu", "CPU", (*infoReport).cpu},
	{"hotkeys", "Hotkeys", (*infoReport).hotkeys},
	{"modules", "Modules", (*infoReport).moduleSection},
	{"search", "Search", (*infoReport).search},
	{"commandstats", "Commandstats", (*infoReport).commandstats},
	{"errorstats", "Errorstats", (*infoReport).errorstats},
	{"latencystats", "Latencystats", (*infoReport).latencystats},
	{"cluster", "Cluster", (*infoReport).cluster},
	{"keyspace", "Keyspace", (*infoReport).keyspace},
	{"raft", "Raft", (*infoReport).raft},
}

// sentinelSections lists the INFO sections in sentinel mode.
var sentinelSections = []infoSection{
	{"server", "Server", (*infoReport).server},
	{"clients", "Clients", (*infoReport).clients},
	{"stats", "Stats", (*infoReport).stats},
	{"cpu", "CPU", (*infoReport).cpu},
	{"sentinel", "Sentinel", (*infoReport).sentinel},
}

type infoSection struct {
	name, title string
	write       func(r *infoReport)
}

// standardInfoSize is the usual size of the default sections, in bytes.
const standardInfoSize = 6 << 10

// cmdInfo ends lines with CRLF because ioredis and lettuce split on it. Fields that this server
// does not measure are omitted.
func cmdInfo(s caller, args [][]byte, w *resp.Writer) error {
	s.AwaitEarlierInput()
	requested := make(map[string]bool)
	for _, a := range args[1:] {
		requested[strings.ToLower(string(a))] = true
	}
	all := requested["all"] || requested["everything"]
	standard := len(args) == 1 || all || requested["default"]
	r := &infoReport{caller: s, nodes: clusterwide.Report{View: s.view(), Recent: len(args) == 1, Commands: all || requested["commandstats"]}}
	if standard {
		r.b.Grow(standardInfoSize)
	}
	sections := infoSections
	if s.Port().Mode == session.Sentinel {
		sections = sentinelSections
	}
	for _, section := range sections {
		wanted := standard
		if section.name == "commandstats" || section.name == "latencystats" { // as in Redis
			wanted = all
		}
		if section.name == "search" && s.shared.Machine.Catalog() == nil {
			wanted = false
		}
		if !wanted && !requested[section.name] {
			continue
		}
		if section.name == "keyspace" && !r.loadDatabases() { // an empty section would imply there are no keys
			continue
		}
		if r.b.Len() > 0 {
			r.b.WriteString("\r\n")
		}
		r.b.WriteString("# " + section.title + "\r\n")
		section.write(r)
	}
	w.Verbatim("txt", r.b.String())
	return nil
}

// infoReport builds an INFO reply.
type infoReport struct {
	caller
	b              strings.Builder
	nodes          clusterwide.Report
	cachedStatus   *api.Status
	cachedLocal    *api.Local
	data           *dataStats
	databases      []fsm.DBStats // set by loadDatabases
	cachedActivity *clusterwide.Activity
}

// dataStats holds the statistics that require the Machine's lock.
type dataStats struct {
	fsm.Stats
	scripts fsm.ScriptStats
	ok      bool // false while a slow log entry holds the lock; INFO then omits these fields
}

func (r *infoReport) field(name string, value any) {
	r.b.WriteString(name)
	r.b.WriteByte(':')
	fmt.Fprint(&r.b, value)
	r.b.WriteString("\r\n")
}

// status loads the cluster status once per report.
func (r *infoReport) status() *api.Status {
	if r.cachedStatus == nil {
		r.cachedStatus = new(r.srv.inspector.CachedStatus())
	}
	return r.cachedStatus
}

// local loads this node's statistics once per report.
func (r *infoReport) local() *api.Local {
	if r.cachedLocal == nil {
		r.cachedLocal = new(r.srv.inspector.Local())
	}
	return r.cachedLocal
}

// dataStats loads the Machine's statistics once per report.
func (r *infoReport) dataStats() *dataStats {
	if r.data == nil {
		m, cluster := r.shared.Machine, r.srv.inspector
		data, _ := stats.ReadUnlessStuck(
			func() bool { return cluster.SlowEntry().Index != 0 || r.shared.Loading() },
			func() dataStats { return dataStats{m.Stats(), m.Scripts(), true} })
		r.data = &data
	}
	return r.data
}

// activity loads the statistics of the nodes that the client sees, once per report.
func (r *infoReport) activity() *clusterwide.Activity {
	if r.cachedActivity == nil {
		a := r.nodes.Activity()
		r.cachedActivity = &a
	}
	return r.cachedActivity
}

// dataField writes a field derived from dataStats, or nothing if those statistics are unavailable.
func (r *infoReport) dataField(name string, value any) {
	if r.dataStats().ok {
		r.field(name, value)
	}
}

var executablePath = sync.OnceValues(os.Executable)

func (r *infoReport) server() {
	now := r.shared.Now()
	up := int64(now.Sub(r.shared.Started) / time.Second)
	_, port := route.HostPort(r.LocalAddr())
	executable, _ := executablePath()
	r.field("redis_version", r.redisVersion())
	r.field("redis_git_sha1", cmp.Or(r.srv.Commit, "00000000"))
	r.field("redis_mode", r.Port().Mode)
	r.field("raftkv_version", r.srv.Version)
	r.field("os", runtime.GOOS+" "+runtime.GOARCH)
	r.field("arch_bits", strconv.IntSize)
	r.field("go_version", runtime.Version())
	r.field("process_id", os.Getpid())
	r.field("process_supervised", "no")
	r.field("run_id", r.srv.runID)
	r.field("tcp_port", cmp.Or(port, r.srv.Listening().Port))
	r.field("server_time_usec", r.srv.Wall().UnixMicro())
	r.field("uptime_in_seconds", up)
	r.field("uptime_in_days", up/(24*3600))
	r.field("executable", executable)
	r.field("config_file", r.srv.ConfigFile)
	if zone := *r.shared.Settings.Zone.Load(); zone != "" {
		r.field("availability_zone", strings.NewReplacer("\r", " ", "\n", " ").Replace(zone))
	}
}

func (r *infoReport) clients() {
	n := r.nodes.Connections()
	r.field("connected_clients", n.Connected)
	r.field("cluster_connections", 0) // nodes do not talk over client ports
	r.field("maxclients", n.Limit)
	r.field("client_recent_max_input_buffer", n.MaxInput) // current value, not a recent peak
	r.field("client_recent_max_output_buffer", n.MaxOutput)
	r.field("blocked_clients", n.Blocked)
	r.field("tracking_clients", n.Tracking)
	r.field("pubsub_clients", n.PubSub)
	r.field("watching_clients", n.Watching)
	r.field("clients_in_timeout_table", n.Timed)
	r.field("total_blocking_keys", n.BlockingKeys.Count())
	r.field("total_blocking_keys_on_nokey", n.DeletionKeys.Count())
}

func (r *infoReport) persistence() {
	saves, failed := r.saves()
	status := "ok"
	if failed {
		status = "err"
	}
	if saves.Writing < 0 && r.srv.saver.running.Load() {
		saves.Writing = 0 // about to start
	}
	loading := r.shared.Loading()
	redirects := loading && r.RedirectsWhileLoading() // ioredis sends no commands while loading is 1
	r.field("loading", boolToInt(loading && !redirects))
	r.field("async_loading", boolToInt(redirects))
	r.field("rdb_changes_since_last_save", saves.Changes)
	r.field("rdb_bgsave_in_progress", boolToInt(saves.Writing >= 0))
	r.field("rdb_last_save_time", r.lastSave())
	r.field("rdb_last_bgsave_status", status)
	r.field("rdb_last_bgsave_time_sec", seconds(saves.Last))
	r.field("rdb_current_bgsave_time_sec", seconds(saves.Writing))
	r.field("rdb_saves", saves.Written)
	r.field("aof_enabled", 0)
	r.field("aof_rewrite_in_progress", 0)
	r.field("aof_rewrite_scheduled", 0)
	r.field("aof_last_rewrite_time_sec", noTime)
	r.field("aof_current_rewrite_time_sec", noTime)
	r.field("aof_last_bgrewrite_status", "ok")
	r.field("aof_rewrites", 0)
	r.field("aof_last_write_status", "ok")
	r.backups()
}

// noTime is Redis's placeholder for an unknown time.
const noTime = -1

// seconds converts d to whole seconds, or to noTime if d is negative.
func seconds(d time.Duration) int64 {
	if d < 0 {
		return noTime
	}
	return int64(d / time.Second)
}

func (r *infoReport) stats() {
	machine, due := r.dataStats(), 0
	for i := range machine.Databases {
		due += machine.Databases[i].Due
	}
	a := r.activity()
	n := &a.Counts
	machine.ok = machine.ok && !a.Stuck
	r.field("total_connections_received", n.Connections)
	r.field("total_commands_processed", n.Commands)
	r.field("instantaneous_ops_per_sec", int64(a.OpsRate))
	r.field("total_net_input_bytes", n.BytesIn)
	r.field("total_net_output_bytes", n.BytesOut)
	r.field("instantaneous_input_kbps", fmt.Sprintf("%.2f", a.InRate/1024))
	r.field("instantaneous_output_kbps", fmt.Sprintf("%.2f", a.OutRate/1024))
	r.field("rejected_connections", n.Rejected)
	syncs := r.local().Syncs
	r.field("sync_full", syncs.Full)
	r.field("sync_partial_ok", syncs.Partial)
	r.field("sync_partial_err", 0) // followers never request a partial sync
	r.dataField("expired_subkeys", n.ExpiredFields)
	r.dataField("expired_subkeys_active", n.ExpiredFieldsActive)
	r.dataField("expired_keys", n.Expired)
	r.dataField("expired_keys_active", n.ExpiredActive)
	r.dataField("expired_keys_stored", due)
	r.dataField("evicted_keys", n.Evicted)
	r.field("evicted_clients", n.EvictedClients)
	r.dataField("evicted_scripts", machine.scripts.Evicted)
	r.dataField("keyspace_hits", n.Hits)
	r.dataField("keyspace_misses", n.Misses)
	r.field("pubsub_channels", a.Channels.Count())
	r.field("pubsub_patterns", a.Patterns.Count())
	r.field("pubsubshard_channels", a.Shards.Count())
	for _, none := range []string{"latest_fork_usec", "total_forks", "migrate_cached_sockets", "hash_templates", "hash_template_keys"} {
		r.field(none, 0)
	}
	t := a.Tracking
	r.field("tracking_total_keys", t.Keys)
	r.field("tracking_total_items", t.Items)
	r.field("tracking_total_prefixes", t.Prefixes)
	r.field("total_error_replies", n.Errors)
	r.field("client_query_buffer_limit_disconnections", n.QueryDisconnects)
	r.field("client_output_buffer_limit_disconnections", n.OutputDisconnects)
	denied := a.Denied
	r.field("acl_access_denied_auth", denied[acl.DeniedAuth])
	r.field("acl_access_denied_cmd", denied[acl.DeniedCommand])
	r.field("acl_access_denied_key", denied[acl.DeniedKey])
	r.field("acl_access_denied_channel", denied[acl.DeniedChannel])
	r.field("acl_access_denied_tls_cert", a.DeniedCertificates)
}

func (r *infoReport) replication() {
	applied := r.shared.Machine.Applied().Index
	leader, self, known := r.shared.Replicator.Leader()
	local := r.local()
	switch {
	case self:
		r.field("role", "master")
		r.replicas(applied)
	case r.PosesAsMaster():
		r.field("role", "master")
		r.field("connected_slaves", 0)
	default:
		host, port := "", 0
		if known {
			host, port = r.Endpoint(leader)
		}
		r.field("role", "slave")
		r.field("master_host", host)
		r.field("master_port", port)
		r.field("master_link_status", map[bool]string{true: "up", false: "down"}[known])
		if known {
			r.field("master_last_io_seconds_ago", seconds(local.LeaderSilence))
		} else {
			r.field("master_last_io_seconds_ago", noTime)
		}
		r.field("master_sync_in_progress", 0)
		r.field("slave_read_repl_offset", applied)
		r.field("slave_repl_offset", applied)
		if !known {
			r.field("master_link_down_since_seconds", seconds(local.LeaderSilence))
		}
		r.field("slave_read_only", 1)
		r.field("connected_slaves", 0)
	}
	r.field("master_failover_state", "no-failover")
	r.field("master_replid", r.clusterName())
	r.field("master_replid2", strings.Repeat("0", 40))
	r.field("master_repl_offset", applied)
	r.field("second_repl_offset", -1)
	// Report the Raft log as the replication backlog. Offsets and sizes count entries rather than
	// bytes. The log has no fixed capacity, so its size equals its length.
	history := uint64(0)
	if local.FirstIndex > 0 && local.FirstIndex <= applied {
		history = applied - local.FirstIndex + 1
	}
	r.field("repl_backlog_active", boolToInt(history > 0))
	r.field("repl_backlog_size", history)
	r.field("repl_backlog_first_byte_offset", local.FirstIndex)
	r.field("repl_backlog_histlen", history)
	r.exports()
	r.learners()
}

// learners lists the permanent learners with their recovery points, which are -1 if unknown.
func (r *infoReport) learners() {
	count := 0
	for _, m := range r.shared.Replicator.Members() {
		if !m.IsLearner() {
			continue
		}
		point := "-1"
		if m.RecoveryPoint.Known {
			point = fmt.Sprintf("%.3f", m.RecoveryPoint.Seconds())
		}
		r.field(fmt.Sprint("learner", count), fmt.Sprintf("id=%s,alive=%d,recovery_point_seconds=%s", m.ID, boolToInt(m.Alive), point))
		count++
	}
}

// replicas lists the reachable followers. As in Redis, no offset is ahead of the master's.
func (r *infoReport) replicas(applied uint64) {
	var online []api.MemberStatus
	for _, m := range r.status().Nodes {
		if _, port := r.Endpoint(m.Member); m.Reachable && !m.Distant && m.ID != r.shared.NodeID && port != 0 {
			online = append(online, m)
		}
	}
	r.field("connected_slaves", len(online))
	for i, m := range online {
		host, port := r.Endpoint(m.Member)
		r.field(fmt.Sprintf("slave%d", i), fmt.Sprintf("ip=%s,port=%d,state=online,offset=%d,lag=%d",
			host, port, min(m.MatchIndex, applied), m.LastContactMS/1000))
	}
}

func (r *infoReport) cpu() {
	system, user := CPUTime()
	r.field("used_cpu_sys", fmt.Sprintf("%.6f", system.Seconds()))
	r.field("used_cpu_user", fmt.Sprintf("%.6f", user.Seconds()))
	r.field("used_cpu_sys_children", "0.000000")
	r.field("used_cpu_user_children", "0.000000")
}

// commandstats reports call counts and durations. Pipelined commands that wait for the log together
// each get an equal share of the wait.
func (r *infoReport) commandstats() {
	usage := r.activity().Commands
	for _, name := range slices.Sorted(maps.Keys(usage)) {
		u := usage[name]
		micros := u.Nanos / 1000
		r.field("cmdstat_"+name, fmt.Sprintf("calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
			u.Calls, micros, float64(micros)/float64(max(u.Calls, 1)), u.Rejected, u.Failed))
	}
}

// latencystats reports latency percentiles. The histogram overestimates them by at most 6%.
func (r *infoReport) latencystats() {
	percentiles := strings.Fields(*r.shared.Settings.Percentiles.Load())
	if !r.shared.Settings.LatencyTracking.Load() || len(percentiles) == 0 {
		return
	}
	for _, u := range r.shared.Stats.Usage() {
		if u.Calls == 0 {
			continue
		}
		var shown []string
		for _, word := range percentiles {
			p, _ := strconv.ParseFloat(word, 64)
			shown = append(shown, fmt.Sprintf("p%s=%.3f", word, float64(u.Took.Percentile(p))/1000))
		}
		r.field("latency_percentiles_usec_"+u.Name, strings.Join(shown, ","))
	}
}

func (r *infoReport) errorstats() {
	counts := r.activity().Errors
	for _, code := range slices.Sorted(maps.Keys(counts)) {
		r.field("errorstat_"+code, fmt.Sprintf("count=%d", counts[code]))
	}
}

func (r *infoReport) cluster() {
	r.field("cluster_enabled", boolToInt(r.Port().Mode == session.Cluster))
	if r.Routes() && r.SeparatesSlots() {
		routing := r.shared.Router.Stats()
		r.field("routed_calls", routing.Routed)
		r.field("routed_split_calls", routing.Split)
		r.field("routed_resent_requests", routing.Resent)
	}
	if !r.CountsCrossSlot() {
		return
	}
	calls, total, split := r.CrossSlotCalls(), int64(0), int64(0)
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		r.field("crossslotstat_"+name, fmt.Sprint("calls=", calls[name]))
		total += calls[name]
		if decl, ok := r.shared.Catalog.ByName([]byte(name)); ok && decl.Reach == spec.ManySlots {
			split += calls[name]
		}
	}
	r.field("cross_slot_calls", total)
	r.field("cross_slot_splittable_calls", split)
}

// loadDatabases loads the statistics of the keys that the client sees, and reports whether they are complete.
func (r *infoReport) loadDatabases() bool {
	var err error
	if r.databases, err = span.Databases(r.Session); !errors.Is(err, span.ErrOneGroup) {
		return err == nil
	}
	r.databases = r.dataStats().Databases
	return r.dataStats().ok
}

func (r *infoReport) keyspace() {
	for _, db := range r.databases {
		if db.Keys == 0 {
			continue
		}
		text := fmt.Sprintf("keys=%d,expires=%d,avg_ttl=%d", db.Keys, db.Expires, db.AvgTTL)
		if db.TimedHashes > 0 { // Redis 7.4 always adds it, but older exporters reject a fourth value
			text += fmt.Sprintf(",subexpiry=%d", db.TimedHashes)
		}
		r.field(fmt.Sprintf("db%d", db.DB), text)
	}
}

// knownVersions formats the newest cluster version that each member supports, or "?" if unknown.
func knownVersions(nodes []api.MemberStatus) string {
	var all []string
	for i := range nodes {
		version := "?"
		if nodes[i].Reachable && nodes[i].Knows > 0 {
			version = strconv.FormatUint(nodes[i].Knows, 10)
		}
		all = append(all, nodes[i].ID+"="+version)
	}
	return strings.Join(all, ",")
}

func (r *infoReport) raft() {
	status := r.status()
	r.field("raft_node_id", status.NodeID)
	r.field("raft_cluster_id", status.ClusterID)
	if shards := r.reportedShards(); shards.Sharded() {
		r.field("raft_group", shards.Self)
	}
	r.field("raft_cluster_version", status.ClusterVersion)
	r.field("raft_known_versions", knownVersions(status.Nodes))
	r.field("raft_role", status.Role)
	r.field("raft_term", status.Term)
	r.field("raft_leader_id", status.Leader.ID)
	r.field("raft_commit_index", status.CommitIndex)
	r.field("raft_applied_index", status.AppliedIndex)
	r.field("raft_last_log_index", status.LastLogIndex)
	r.field("raft_snapshot_index", status.SnapshotIndex)
	r.field("raft_slow_entry_index", status.Slow.Index)
	r.field("raft_slow_entry_ms", status.Slow.Running.Milliseconds())
	r.field("raft_slow_entries", status.Slow.Total)
	r.field("raft_nodes", len(status.Nodes))
	r.field("raft_last_audit_index", status.Audit.Index)
	r.field("raft_last_audit_time", status.Audit.Time)
	r.field("raft_last_audit_verdict", cmp.Or(status.Audit.Verdict, "none"))
	r.field("raft_last_read_level", r.LastReading().Kind)
	r.field("raft_last_read_age_ms", r.LastReading().Milliseconds())
}
