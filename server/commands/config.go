package commands

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/users"
)

func configCommands() []command { return []command{declConfig()} }

func declConfig() command {
	sub := func(name, syntax, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.Server, Flags: adminClientFlags, Since: "2.0.0",
				Cost: "O(N), where N is the number of parameters", Summary: summary,
			},
			run: run, Ordering: early,
		}
	}
	set := sub("SET", "parameter value [parameter value ...]", "Changes settings atomically. Cluster-wide settings are persistent. The others last until restart, and cover all nodes in standalone mode.", cmdConfigSet)
	set.Differs = true
	set.Early = false // setting requirepass writes to the Raft log, so it must stay in order
	set.Tips = []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	rewrite := unavailable(sub("REWRITE", "", "the configuration file is never written.", cmdConfigRewrite))
	rewrite.Since = "2.8.0"
	get := sub("GET", "parameter [parameter ...]", "Returns the settings whose names match a pattern.", cmdConfigGet)
	get.Late = matchesSharedSetting
	return command{
		Command: spec.Command{
			Name: "CONFIG", Group: spec.Server, Since: "2.0.0", Cost: "Depends on subcommand.",
			Summary: "A container for configuration commands.",
		},
		sub: []command{
			get,
			helpCommand("CONFIG", spec.Server, spec.Loading|spec.Stale, "5.0.0"),
			scoped(sub("RESETSTAT", "", "Resets the statistics reported by INFO.", cmdConfigResetstat)),
			rewrite,
			set,
		},
	}
}

// parameter is a CONFIG setting. It is read-only if only get is set.
type parameter struct {
	name string
	get  func(s caller) string
	// check validates a new value and returns a function that applies it on this node.
	check func(s caller, value string) (apply func(), err error)
	// replicate is an alternative to check that changes the setting on all nodes.
	replicate func(s caller, value string) error
	// parseShared is an alternative to check that parses a new value for a cluster-wide setting.
	// If check is set too, it applies while the cluster version is below sharedFrom.
	parseShared func(value string) (system.Value, error)
	sharedFrom  uint64
	fixed       bool // check accepts only this node's current value, or nothing
	perNode     bool // nodes are meant to differ, so even a standalone port changes only its own node
}

// perNode returns p with perNode set.
func perNode(p parameter) parameter {
	p.perNode = true
	return p
}

// intParameter declares a mutable integer setting.
func intParameter(name string, lo, hi int64, field func(s caller) settingField) parameter {
	return parameter{
		name: name,
		get:  func(s caller) string { return strconv.FormatInt(field(s).Load(), 10) },
		check: func(s caller, value string) (func(), error) {
			n, err := settings.Number(value, lo, hi)
			return func() { field(s).Store(n) }, err
		},
	}
}

// sizeParameter declares a mutable setting measured in bytes.
func sizeParameter(name string, lo int64, field func(s caller) settingField) parameter {
	return parameter{
		name: name,
		get:  func(s caller) string { return strconv.FormatInt(field(s).Load(), 10) },
		check: func(s caller, value string) (func(), error) {
			n, err := settings.Size(value, lo, math.MaxInt64)
			return func() { field(s).Store(n) }, err
		},
	}
}

// boolParameter declares a mutable boolean setting.
func boolParameter(name string, field func(s caller) *atomic.Bool) parameter {
	return parameter{
		name: name,
		get:  func(s caller) string { return yesNo(field(s).Load()) },
		check: func(s caller, value string) (func(), error) {
			yes, err := settings.YesNo(value)
			return func() { field(s).Store(yes) }, err
		},
	}
}

// settingField is an integer that is safe for concurrent use.
type settingField interface {
	Load() int64
	Store(n int64)
}

// constParameter declares a setting that is immutable in Redis too.
func constParameter(name, value string) parameter {
	return parameter{name: name, get: func(caller) string { return value }}
}

// startupOnly declares a setting that is mutable in Redis but needs a restart here. Setting it to
// its current value succeeds.
func startupOnly(name, flag string, get func(s caller) string) parameter {
	return parameter{name: name, get: get, fixed: true, check: func(s caller, given string) (func(), error) {
		if !strings.EqualFold(given, get(s)) && !s.reports(name, given) {
			return nil, fmt.Errorf("it cannot be changed while the node runs: start the node with %s", flag)
		}
		return func() {}, nil
	}}
}

// parameters lists all settings, sorted by name. Names, units and limits follow Redis. Settings
// that have no effect here come from settings.Inerts.
var parameters = allParameters(
	[]parameter{
		intParameter("acllog-max-len", 0, math.MaxInt64, func(s caller) settingField { return aclLogLength{s.Users.Log} }),
		startupOnly("bind", "--resp-addr", caller.bind),
		{name: "client-output-buffer-limit", get: func(s caller) string { return s.Settings.Output.Load().String() }, check: checkOutputLimits},
		sizeParameter("client-query-buffer-limit", 1<<20, func(s caller) settingField { return &s.Settings.MaxQuery }),
		{name: "cluster-enabled", get: func(s caller) string { return yesNo(s.Port().Mode == session.Cluster) }},
		{name: "dbfilename", get: func(caller) string { return DumpFile }, check: rejectProtected, fixed: true},
		{name: "dir", get: func(s caller) string { return s.srv.DataDir }, check: rejectProtected, fixed: true},
		{name: "enable-debug-command", get: func(s caller) string { return cmp.Or(s.Debug, "no") }},
		intParameter("latency-monitor-threshold", 0, math.MaxInt64, func(s caller) settingField { return &s.Latency.Threshold }),
		boolParameter("latency-tracking", func(s caller) *atomic.Bool { return &s.Settings.LatencyTracking }),
		{
			name: "latency-tracking-info-percentiles", get: func(s caller) string { return *s.Settings.Percentiles.Load() },
			check: func(s caller, value string) (func(), error) {
				shown, err := settings.Percentiles(value)
				return func() { s.Settings.Percentiles.Store(&shown) }, err
			},
		},
		perNode(intParameter("leader-priority", 0, math.MaxUint8, func(s caller) settingField { return s.srv.LeaderPriority })),
		{name: "loglevel", get: getLogLevel, check: checkLogLevel},
		{name: "maxclients", get: maxClientsSetting.get, check: checkMaxClients},
		minReplicas("min-replicas-to-write"),
		minReplicas("min-slaves-to-write"),
		startupOnly("port", "--resp-addr", func(s caller) string { return s.portOf(false) }),
		boolParameter("protected-mode", func(s caller) *atomic.Bool { return &s.Settings.Protected }),
		{name: "proto-max-bulk-len", get: maxBulkSetting.get, check: checkMaxBulk},
		{name: "requirepass", get: getPassword, replicate: setPassword},
		intParameter("slowlog-log-slower-than", -1, math.MaxInt64, func(s caller) settingField { return &s.Slowlog.Threshold }),
		intParameter("slowlog-max-len", 0, math.MaxInt64, func(s caller) settingField { return &s.Slowlog.MaxLen }),
		intParameter("tcp-keepalive", 0, math.MaxInt32, func(s caller) settingField { return &s.Settings.KeepAlive }),
		{name: "timeout", get: timeoutSetting.get, check: checkTimeout},
		startupOnly("tls-auth-clients", "--tls-auth-clients", func(s caller) string { return s.tls().AuthClients }),
		startupOnly("tls-ca-cert-file", "--tls-ca-cert-file", func(s caller) string { return s.tls().CACertFile }),
		startupOnly("tls-cert-file", "--tls-cert-file", func(s caller) string { return s.tls().CertFile }),
		startupOnly("tls-cluster", "--tls-cert-file", func(s caller) string { return yesNo(s.srv.TLS != nil) }),
		startupOnly("tls-key-file", "--tls-key-file", func(s caller) string { return s.tls().KeyFile }),
		startupOnly("tls-port", "--tls-cert-file", func(s caller) string { return s.portOf(true) }),
		startupOnly("tls-replication", "--tls-cert-file", func(s caller) string { return yesNo(s.srv.TLS != nil) }),
		intParameter("tracking-table-max-keys", 0, math.MaxInt64, func(s caller) settingField { return &s.Settings.TrackedKeys }),
	},
	constParameters(), inertParameters(), sharedParameters(), exportParameters())

// constParameters returns the settings with constant values.
func constParameters() (all []parameter) {
	for name, value := range map[string]string{
		"aclfile": "", "always-show-logo": "no", "aof-rewrite-cpulist": "", "aof_rewrite_cpulist": "", "appenddirname": "appendonlydir",
		"appendfilename": "appendonly.aof", "bgsave-cpulist": "", "bgsave_cpulist": "", "bio-cpulist": "", "bio_cpulist": "",
		"cluster-config-file": "nodes.conf", "cluster-port": "0", "daemonize": "no", "databases": strconv.Itoa(session.Databases),
		"disable-thp": "no", "enable-module-command": "no", "enable-protected-configs": "no", "io-threads": "1", "io-threads-do-reads": "no", "logfile": "",
		"pidfile": "", "rdbchecksum": "yes", "replicaof": "", "server-cpulist": "", "server_cpulist": "", "set-proc-title": "no", "slaveof": "",
		"socket-mark-id": "0", "supervised": "no", "syslog-enabled": "no", "syslog-facility": "local0", "syslog-ident": "redis", "tcp-backlog": "511",
		"unixsocket": "", "unixsocketperm": "0",
	} {
		all = append(all, constParameter(name, value))
	}
	return all
}

// tls returns the TLS settings, or Redis's defaults if TLS is off.
func (s caller) tls() TLSSettings {
	if s.srv.TLS == nil {
		return TLSSettings{AuthClients: "yes"}
	}
	return *s.srv.TLS
}

// portOf returns the TLS port if secure is set, and the plaintext port otherwise. A node listens on
// only one of the two; the other is reported as "0".
func (s caller) portOf(secure bool) string {
	if secure != (s.srv.TLS != nil) {
		return "0"
	}
	return strconv.Itoa(s.srv.Listening().Port)
}

// bind returns the address of the first listener in Redis's notation.
func (s caller) bind() string {
	switch ip := s.srv.Listening().IP; {
	case ip == nil:
		return ""
	case ip.IsUnspecified() && ip.To4() == nil: // Go listens on both address families
		return "* -::*"
	default:
		return ip.String()
	}
}

// getPassword reveals only whether the default user has a password, because only its hash is
// stored.
func getPassword(s caller) string {
	if len(s.Users.Table().Default().Passwords()) == 0 {
		return ""
	}
	return "(hidden)"
}

// setPassword changes the default user's password cluster-wide. As in Redis, authenticated clients
// stay connected.
func setPassword(s caller, value string) error {
	rules := []string{"resetpass", "nopass"}
	if value != "" {
		rules[1] = ">" + value
	}
	return s.setUser(users.Default, rules)
}

func findParameter(name []byte) (*parameter, bool) {
	for i := range parameters {
		if strings.EqualFold(parameters[i].name, string(name)) {
			return &parameters[i], true
		}
	}
	return nil, false
}

// matchParameters returns the settings whose names match any of the glob patterns.
func matchParameters(patterns [][]byte) (found []*parameter) {
	for i := range parameters {
		p := &parameters[i]
		if slices.ContainsFunc(patterns, func(pattern []byte) bool {
			return glob.Match(strings.ToLower(string(pattern)), p.name)
		}) {
			found = append(found, p)
		}
	}
	return found
}

func cmdConfigGet(s caller, args [][]byte, w *resp.Writer) error {
	if s.needsCatchUp(args) {
		s.catchUp()
	}
	found := matchParameters(args[2:])
	w.Map(len(found))
	for _, p := range found {
		w.BulkString(p.name)
		w.BulkString(p.report(s))
	}
	return nil
}

func cmdConfigRewrite(s caller, _ [][]byte, _ *resp.Writer) error {
	if s.srv.ConfigFile == "" {
		return resp.Error("ERR The server is running without a config file")
	}
	return resp.Error("ERR Rewriting config file: not available; change the file by hand")
}
