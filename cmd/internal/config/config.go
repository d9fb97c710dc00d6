// Package config parses and validates the command line of raftkv and its subcommands. A node's
// settings come from flags, RAFTKV_* environment variables, a redis.conf and a YAML file, in that
// order of precedence. The package starts nothing and opens no sockets.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/server/settings"
)

// Config is a node's validated configuration, with all defaults filled in. A field's tags declare a
// flag that only this process reads, when it starts. The settings that Redis or CONFIG also know are
// declared in package settings. They are flags too, and a field with a setting tag receives the value.
type Config struct {
	NodeID        string        `group:"node" placeholder:"ID" help:"Name of this node, unique in its cluster: letters, digits, dots, dashes and underscores. Required unless the node is started like redis-server, without --join."`
	DataDir       string        `group:"node" placeholder:"DIR" type:"plain" help:"Directory for this node's log, vote and snapshots (default: ./data/NODE-ID)."`
	DiskReserve   Bytes         `group:"node" default:"0" help:"How much space must stay free on the data disk. A leader with less transfers leadership to a node with more space. If there is no such node, it accepts only deletes. 0 reserves room for the next snapshot plus 64mb. On a volume smaller than 1gb, a sixteenth of the volume replaces the 64mb."`
	AuditInterval time.Duration `group:"node" default:"1h" help:"How often the leader checks that all nodes hold the same data. The interval varies by 10%. 0 disables these audits."`
	IOUring       string        `group:"node" name:"io-uring" enum:"yes,no" default:"yes" help:"Write the log with io_uring where Linux allows it, which uses less CPU. Otherwise ordinary system calls are used."`
	LogStore      string        `group:"node" placeholder:"KIND" help:"Log format for a new data directory: segments (the default; one disk sync per write) or bolt (a single bbolt file). An existing log keeps its format; raftkv migrate converts it."`
	RetryEntry    uint64        `group:"node" placeholder:"INDEX" help:"Retry a log entry that has repeatedly crashed the node, for example after adding memory. See raftkv help poison."`
	Maintenance   []string      `group:"node" placeholder:"ID" help:"IDs of nodes that do not start. Such a process leaves its data directory alone and answers only health checks, so that you can run raftkv recover and other tools in its container. The Helm chart sets this; see raftkv help kubernetes."`
	Join          []string      `group:"node" placeholder:"ADDR" help:"Raft addresses of the cluster's members, as HOST:PORT. For a new cluster, list all its nodes. Pass the list on every start, so that a node that has lost its data rejoins instead of starting a cluster of its own. A host name stands for all its addresses, and srv=NAME for the targets of an SRV record. If one name stands for several nodes of a new cluster, add the item expect=N with the number of nodes."`
	Learner       bool          `group:"node" help:"Join as a learner, which keeps a full copy and serves clients but never votes or starts a cluster. It requires --join, and has no effect on a node that is already a member. See raftkv help regions."`
	RedisFiles    string        `group:"node" enum:"auto,yes,no" default:"auto" help:"Whether to load the RDB or AOF files that a Redis has left in its directory (dir in redis.conf), and keep them up to date. With auto, a node that runs alone does so if it finds such files at its first start. See raftkv help import."`
	KeepData      string        `group:"node" placeholder:"CHOICE" help:"Resolves a conflict between this node's data and Redis's files, after another server has changed those files. The node then refuses to start, and its error names the two values that you can pass. They are valid only for that conflict."`
	AutoUpgrade   bool          `group:"node" help:"Finalize an upgrade as soon as all members run the new binary, without raftkv upgrade. No node can then return to the previous binary."`
	RaftAddr      string        `group:"addresses" default:"127.0.0.1:8000" help:"Address to listen on for the other nodes."`
	RESPAddr      string        `group:"addresses" name:"resp-addr" default:"127.0.0.1:6379" help:"Address to listen on for Redis clients."`
	HTTPAddr      string        `group:"addresses" name:"http-addr" default:"127.0.0.1:8080" help:"Address to listen on for HTTP."`
	// Advertised addresses are published to peers and clients. They are never wildcards.
	RaftAdvertise     string        `group:"addresses" placeholder:"HOST:PORT" help:"Address at which the other nodes reach this one (default: --raft-addr)."`
	RESPAdvertise     string        `group:"addresses" name:"resp-advertise" placeholder:"HOST:PORT" help:"Address at which Redis clients reach this node (default: --resp-addr)."`
	HTTPAdvertise     string        `group:"addresses" name:"http-advertise" placeholder:"HOST:PORT" help:"Address at which HTTP clients reach this node (default: --http-addr)."`
	HTTPHosts         []string      `group:"addresses" name:"http-hosts" placeholder:"NAME" help:"Host names under which a browser may reach a node that has no password. IP addresses, localhost and --http-advertise always work. The node refuses other names to prevent DNS rebinding attacks. Once you set this list, it applies to all HTTP clients, not only to browsers."`
	ForwardAddr       string        `group:"addresses" placeholder:"HOST:PORT" help:"Additional Redis listener on which the node acts as a standalone Redis and forwards commands to the leader, regardless of --follower-mode."`
	ForwardAdvertise  string        `group:"addresses" placeholder:"HOST:PORT" help:"Advertised address of the forwarding listener (default: --forward-addr)."`
	SentinelAddr      string        `group:"addresses" placeholder:"HOST:PORT" help:"Additional listener on which the node acts as a Redis Sentinel and serves no keys. The other ports also accept SENTINEL commands."`
	SentinelAdvertise string        `group:"addresses" placeholder:"HOST:PORT" help:"Advertised address of the Sentinel listener (default: --sentinel-addr)."`
	OutsideAddr       string        `group:"addresses" placeholder:"HOST:PORT" help:"Additional Redis listener for clients that reach the nodes under other addresses, such as from outside Kubernetes. Its redirects name the --outside-advertise address of the other node, so set both flags on all nodes."`
	OutsideAdvertise  string        `group:"addresses" placeholder:"HOST:PORT" help:"Advertised address of the outside listener (default: --outside-addr)."`
	MetricsAddr       string        `group:"addresses" placeholder:"HOST:PORT" help:"Additional HTTP listener that serves only metrics and health probes, and never asks for a client certificate."`
	Network           string        `group:"addresses" enum:"lan,wan" default:"lan" help:"How soon the nodes replace a leader that stops responding: after at least 300ms with lan, or 1.5s with wan. Choose wan if the network has long pauses or loses packets. Both timeouts grow automatically with the measured round trip time, which may be up to 500ms. Use the same value on all nodes."`
	FollowerMode      string        `group:"clients" enum:"redirect,forward" default:"redirect" help:"What a follower does with a command that needs the leader. With redirect it replies MOVED, like Redis Cluster, so you need a cluster client. With forward it passes the command on, so that every node acts as a standalone Redis."`
	FollowerRole      string        `group:"clients" enum:"master,replica" default:"master" help:"Role that a follower reports when it acts as a standalone Redis. Keep master behind a load balancer. Choose replica for clients that are given all nodes and expect exactly one master. The follower forwards writes in both cases."`
	SentinelPass      Secret        `group:"clients" name:"sentinel-requirepass" placeholder:"PASSWORD" help:"Separate password for --sentinel-addr. It only allows clients to find the master."`
	SentinelNoPass    bool          `group:"clients" name:"sentinel-nopass" help:"Let clients on --sentinel-addr find the master without a password."`
	SentinelName      string        `group:"clients" default:"${sentinelName}" help:"Master name reported to Sentinel clients. Use the same value on all nodes."`
	RedisVersion      string        `group:"clients" placeholder:"X.Y.Z" help:"Redis version that HELLO and INFO report, for clients that check it before they use a newer command (default: 7.4.7). From 8.10.0, SLOWLOG GET also returns argument counts; nothing else changes. Use the same value on all nodes."`
	SearchErrorCodes  bool          `group:"clients" help:"Start the errors of search queries with Redis 8.8's codes, such as SEARCH_SYNTAX. Libraries that expect the texts of earlier versions may then not recognize them. Use the same value on all nodes."`
	DebugCommand      string        `setting:"enable-debug-command"`
	LeaderWait        time.Duration `group:"clients" placeholder:"DURATION" help:"How long a request waits for a leader before it is refused (default: 3s, or 10s with --network wan)."`
	LeaderPriority    uint8         `setting:"leader-priority"`
	RequirePass       Secret        `setting:"requirepass"`
	ProtectedMode     string        `setting:"protected-mode"`
	MaxMemory         Bytes         `setting:"maxmemory"`
	DataTiering       string        `group:"memory" enum:"yes,no" default:"no" help:"Keep the values that were written longest ago on this node's disk, so that the data can be larger than memory. See raftkv help tiering."`
	DataTieringMemory Bytes         `group:"memory" placeholder:"SIZE" help:"How much of the data stays in memory with --data-tiering yes (default: 35% of the node's memory limit). In addition, the node uses a third of this size to cache values that it reads from disk."`
	Group             string        `group:"sharding" placeholder:"NAME" help:"Make this node's new cluster a group of a sharded cluster. It serves no keys until it is added, with --home or RAFT.GROUP ADD. Give all nodes of the group the same name."`
	Home              []string      `group:"sharding" placeholder:"ADDR" help:"Raft addresses of the sharded cluster's first group, the home group. A new --group asks these nodes to add it."`
	CrossSlot         string        `setting:"cross-slot"`
	Encryption
	TLS
	Backups
	Service
	Container
	LogFormat  string `setting:"log-format"`
	AuditLog   string `group:"other" placeholder:"FILE" type:"plain" help:"Append logins, denials and administrative changes to this file as JSON lines. The value stdout writes them to standard output. See raftkv help security."`
	ConfigFile string `group:"other" name:"config" placeholder:"FILE" type:"plain" help:"YAML file of settings, named like the flags without the leading dashes, or a redis.conf."`
	Version    bool   `group:"other" help:"Print version, commit and Go version."`
	Help       bool   `group:"other" short:"h" help:"Print this help."`
	// Values holds the flags that package settings declares, by the name of the setting, without
	// secrets. See NewSettings.
	Values map[string]string `kong:"-"`
	// Sources holds, by name, where each cluster-wide setting with a flag was set, if it was.
	Sources map[string]string `kong:"-"`
	// SecretFiles lists the configuration files that contain a password or token.
	SecretFiles []string `kong:"-"`
	// Redis holds the effects of redis-server's directives that are not flags.
	Redis Redis `kong:"-"`
	// Origins holds the file and line, or the variable, of each setting that has one.
	Origins map[string]string `kong:"-"`
	// Ignored holds, by name, the values given for Redis settings that RaftKV accepts but ignores.
	Ignored map[string]string `kong:"-"`
	// Warnings lists configuration problems for the node to log.
	Warnings []string `kong:"-"`
}

// ErrUsage matches errors in the configuration or on the command line, as opposed to runtime
// failures.
var ErrUsage = errors.New("usage")

// usageError is a one-line message that matches ErrUsage.
type usageError string

func (e usageError) Error() string        { return string(e) }
func (e usageError) Is(target error) bool { return target == ErrUsage }

// Usagef formats a one-line error that matches ErrUsage.
func Usagef(format string, args ...any) error { return usageError(fmt.Sprintf(format, args...)) }

// Invocation describes how a node's process was started.
type Invocation struct {
	Binary  string    // the name under which the binary was run
	Args    []string  // without the name of the binary
	Environ []string  // in the format of os.Environ
	Stdin   io.Reader // read only if an argument is "-"
	Stdout  io.Writer
	// Preset precedes all other directives, and ranks as a redis.conf.
	Preset []redisconf.Directive
}

// ParseInvocation builds a node's configuration from the arguments, the environment and the config file that they
// name. done is true if it wrote the help or version text to in.Stdout instead. Errors are single lines that match
// ErrUsage.
func ParseInvocation(in Invocation) (cfg *Config, done bool, err error) {
	cfg = &Config{}
	if _, done, err = cfg.parse(in, newResolver(in.Environ)); done || err != nil {
		return nil, done, err
	}
	return cfg, false, nil
}

// parse fills in c and returns the flags, whose targets are its fields.
func (c *Config) parse(in Invocation, src *resolver) (flags []*kong.Flag, done bool, err error) {
	parser, err := kong.New(c, append(parserOptions("raftkv", "", in.Stdout), kong.Resolvers(src), kong.Help(printOverview))...)
	if err != nil {
		return nil, false, err
	}
	if done, err := printHelpOrVersion(parser, in.Args, in.Stdout); done || err != nil {
		return nil, done, err
	}
	flags, src.preset = parser.Model.Flags, in.Preset
	if err := src.checkEnvNames(flags); err != nil {
		return nil, false, err
	}
	args, err := src.takeRedisArgs(in, flags)
	if err == nil {
		args, err = normalizeArgs(args, flags)
	}
	if err != nil {
		return nil, false, err
	}
	ctx, err := parser.Parse(src.takeInert(args))
	if err != nil {
		return nil, false, src.explain(err)
	}
	return flags, false, src.withOrigin(c.complete(ctx, src))
}

// complete adds the settings that kong does not handle, and validates c.
func (c *Config) complete(ctx *kong.Context, src *resolver) (err error) {
	if err := cmp.Or(rejectEmpty(ctx, "node-id"), c.checkKeyVariable(src.hasKeyVar)); err != nil {
		return err
	}
	if c.Ignored, err = src.readInert(); err != nil {
		return err
	}
	c.takeTranslated()
	c.noteClusterFlags(src)
	if !isSet(ctx, "leader-wait") {
		c.LeaderWait = leaderWaits[c.Network]
	}
	if err := c.readSecrets(src, ctx.Model.Flags); err != nil {
		return err
	}
	if err := c.applyRedis(src); err != nil {
		return err
	}
	if err := c.checkRedisVolume(); err != nil {
		return err
	}
	if len(src.origin) > 0 {
		c.Origins = src.origin
	}
	c.ConfigFile = cmp.Or(src.commandLine.File, c.ConfigFile)
	return cmp.Or(c.check(ctx.Model.Flags), c.checkBackups(ctx), c.checkPlaceholders(src, ctx.Model.Flags))
}

// Invalid returns a usage error about a setting's value, which names the origin of the value.
func (c *Config) Invalid(setting string, err error) error {
	return (&resolver{origin: c.Origins}).withOrigin(Usagef("--%s: %v", setting, err))
}

// leaderWaits holds the default --leader-wait for each --network. Each default exceeds the time
// needed to replace an unresponsive leader.
var leaderWaits = map[string]time.Duration{"lan": 3 * time.Second, "wan": 10 * time.Second}

// isSet reports whether a setting was given by flag, environment variable or file.
func isSet(ctx *kong.Context, name string) bool {
	return slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == name })
}

// parserOptions returns the kong options shared by all subcommands.
func parserOptions(name, description string, out io.Writer) []kong.Option {
	return append(lenientMappers(),
		kong.Name(name),
		kong.Description(description),
		kong.Writers(out, out),
		kong.NoDefaultHelp(),
		kong.Vars{"sentinelName": settings.DefaultSentinelName},
		kong.NamedMapper("plain", kong.MapperFunc(decodePlain)),
		kong.ConfigureHelp(kong.HelpOptions{WrapUpperBound: 100}),
		kong.ExplicitGroups(groups),
		kong.PostBuild(completeFlags))
}

// groups lists the sections of the lists of flags.
var groups = []kong.Group{
	{Key: "node", Title: "Node:"},
	{Key: "import", Title: "Data selection:"},
	{Key: "live", Title: "Live import:"},
	{Key: "addresses", Title: "Addresses:"},
	{Key: "clients", Title: "Clients:"},
	{Key: "memory", Title: "Data tiering:"},
	{Key: "export", Title: "Export and change feed:"},
	{Key: "sharding", Title: "Sharding:"},
	{Key: "tls", Title: "TLS and join authorization:"},
	{Key: "backups", Title: "Backups:"},
	{Key: "log", Title: "Logging:"},
	{Key: "other", Title: "Other:"},
}

// decodePlain stores a path verbatim. Relative paths are therefore resolved against the working
// directory, even if they come from a config file.
func decodePlain(ctx *kong.DecodeContext, target reflect.Value) error {
	var s string
	if err := ctx.Scan.PopValueInto("path", &s); err != nil {
		return err
	}
	target.SetString(s)
	return nil
}

// AsksForText reports whether args ask for the help or version text instead of a node.
func AsksForText(args []string) bool {
	return slices.ContainsFunc(args, func(arg string) bool { return arg == "--help" || arg == "-h" || arg == "--version" })
}

// printHelpOrVersion handles --help and --version, ignoring all other arguments. It reports whether
// it found either flag.
func printHelpOrVersion(parser *kong.Kong, args []string, out io.Writer) (bool, error) {
	for _, arg := range args {
		switch arg {
		case "--help", "-h":
			return true, printHelp(parser)
		case "--version":
			_, err := io.WriteString(out, versionText())
			return true, err
		case "--":
			return false, nil
		}
	}
	return false, nil
}

func printHelp(parser *kong.Kong) error {
	ctx, err := kong.Trace(parser, nil)
	if err != nil {
		return err
	}
	return ctx.PrintUsage(false)
}

// check validates c and fills in derived values.
func (c *Config) check(flags []*kong.Flag) error {
	switch {
	case c.NodeID == "" && len(c.Join) > 0:
		return Usagef("--node-id is missing: a node with --join needs a name that no other member has, for example --node-id node2")
	case c.NodeID == "":
		return Usagef("--node-id is missing: give this node a name that is unique in the cluster, for example --node-id node1 (see raftkv --help)")
	}
	if err := CheckNodeID(c.NodeID); err != nil {
		return Usagef("--node-id: %v", err)
	}
	if c.DataDir == "" {
		c.DataDir = defaultDataDir(c.NodeID)
	}
	if err := cmp.Or(checkLogStore(&c.LogStore), c.checkEncryptedLog(c.LogStore)); err != nil {
		return err
	}
	if err := c.trimSecrets(); err != nil {
		return err
	}
	if err := cmp.Or(checkDeclared(flags), c.checkDurations()); err != nil {
		return err
	}
	c.Values = declaredValues(flags) // as given, before the checks below resolve paths
	if err := c.checkSentinelLogin(); err != nil {
		return err
	}
	if err := checkSentinelName(c.SentinelName); err != nil {
		return err
	}
	if err := checkRedisVersion(c.RedisVersion); err != nil {
		return err
	}
	if err := c.checkAddresses(); err != nil {
		return err
	}
	if c.AuditLog == AuditToStdout && c.Daemonize == "yes" {
		return Usagef("--audit-log stdout cannot be used with daemonize: name a file instead")
	}
	if err := c.Service.check(); err != nil {
		return err
	}
	if c.Supervised == "upstart" {
		c.Warnings = append(c.Warnings, "supervised upstart has no effect: readiness is reported only to systemd")
	}
	if err := c.checkTLS(); err != nil {
		return err
	}
	return cmp.Or(c.checkJoin(), c.checkGroup(), c.checkHome())
}

func defaultDataDir(nodeID string) string { return filepath.Join("data", nodeID) }

const maxSentinelNameLen = 128

// checkSentinelName rejects names that would corrupt INFO lines or Sentinel event messages.
func checkSentinelName(name string) error {
	odd := func(r rune) bool { return r < '!' || r > '~' || r == ',' || r == '=' }
	if name == "" || len(name) > maxSentinelNameLen || strings.ContainsFunc(name, odd) {
		return Usagef("--sentinel-name must be 1 to %d ASCII characters without spaces, commas or equals signs, not %q", maxSentinelNameLen, name)
	}
	return nil
}

// checkLogStore lowercases and validates --log-store, which may be empty.
func checkLogStore(kind *string) error {
	*kind = strings.ToLower(*kind)
	if *kind != "" && *kind != "bolt" && *kind != "segments" {
		return Usagef("--log-store must be bolt or segments, not %q", *kind)
	}
	return nil
}

func (c *Config) checkDurations() error {
	if c.LeaderWait < 0 || c.LeaderWait > time.Minute {
		return Usagef("--leader-wait must be between 0s and 1m, not %s", c.LeaderWait)
	}
	if c.AuditInterval < 0 || c.AuditInterval > 0 && c.AuditInterval < time.Second {
		return Usagef("--audit-interval must be 0s (never) or at least 1s, not %s", c.AuditInterval)
	}
	return nil
}
