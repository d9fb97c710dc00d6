//go:build linux

// Package clients runs real Redis client libraries against RaftKV and Redis, fails the leader, and
// measures the effect on applications. It knows the libraries only through their drivers in
// testdata and in the Maven module of tests/programs.
package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/raftkv/raftkv/tests/internal/java"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Mode is how a library discovers its server.
type Mode string

// The modes.
const (
	Single    Mode = "single"    // the address of one forwarding follower
	Cluster   Mode = "cluster"   // all nodes, as a Redis Cluster
	Sentinel  Mode = "sentinel"  // all nodes, as sentinels
	Universal Mode = "universal" // all nodes; the library picks the mode
	Redirect  Mode = "redirect"  // a follower's address, and CLIENT CAPA redirect
	HTTP      Mode = "http"      // the HTTP address of one follower
)

// database returns the database that a driver uses in this mode.
func (m Mode) database() int {
	if m == Single || m == Sentinel {
		return 3
	}
	return 0
}

// Client is a library and its driver.
type Client struct {
	Name  string
	Modes []Mode

	build   []string        // arguments to go build, for a Go driver
	class   string          // main class, for a Java driver
	command []string        // command line, for any other driver
	probe   []string        // a command line that fails if the library is not installed
	modules string          // directory under the build directory with Python modules that replace Debian's
	lacks   map[Mode]string // a feature that the library does not have in a mode
	// framework marks a driver that uses a framework from tests/programs, and so checks none of the features.
	framework bool
}

// debianPython is the interpreter that Debian's redis-py package targets.
const debianPython = "/usr/bin/python3"

var defaultModes = []Mode{Single, Cluster, Sentinel}

// All lists the clients.
var All = []*Client{
	{Name: "go-redis-9.23", Modes: []Mode{Single, Cluster, Sentinel, Universal}, build: []string{"-modfile", "older.mod", "./goredis"}},
	{Name: "go-redis", Modes: []Mode{Single, Cluster, Sentinel, Universal}, build: []string{"./goredis"}},
	{Name: "rueidis", Modes: []Mode{Single, Cluster, Sentinel, Redirect}, build: []string{"./rueidis"}},
	{Name: "valkey-go", Modes: []Mode{Single, Cluster, Sentinel, Redirect}, build: []string{"-tags", "valkey", "./rueidis"}},
	{Name: "redigo", Modes: []Mode{Single}, build: []string{"./redigo"}},
	{Name: "ioredis", Modes: defaultModes, command: []string{"node", "ioredis.js", "ioredis"}, probe: npm("ioredis")},
	{Name: "iovalkey", Modes: defaultModes, command: []string{"node", "ioredis.js", "iovalkey"}, probe: npm("iovalkey")},
	{Name: "node-redis", Modes: defaultModes, command: []string{"node", "node-redis.js", "redis"}, probe: npm("redis")},
	{Name: "bullmq", Modes: []Mode{Single}, command: []string{"node", "bullmq.js", "bullmq"}, probe: npm("bullmq"), framework: true},
	{
		Name: "redis-py-4.3", Modes: defaultModes, command: []string{debianPython, "redis_py.py"},
		probe: []string{debianPython, "-c", "import redis"}, lacks: map[Mode]string{Cluster: "transaction"},
	},
	{
		Name: "redis-py", Modes: defaultModes, command: []string{"python3", "redis_py.py"}, modules: "python",
		probe: []string{"python3", "-c", "import redis; assert redis.VERSION >= (8,)"},
	},
	{Name: "jedis", Modes: defaultModes, class: "clients.JedisDriver", lacks: map[Mode]string{Cluster: "transaction"}},
	{Name: "lettuce", Modes: defaultModes, class: "clients.LettuceDriver", lacks: map[Mode]string{Cluster: "transaction"}},
	redisson,
	{
		Name: "phpredis", Modes: defaultModes, command: []string{"php", "phpredis.php"}, probe: []string{"php", "--ri", "redis"},
		lacks: map[Mode]string{Cluster: "pipeline"},
	},
	{Name: "predis", Modes: defaultModes, command: []string{"php", "predis.php"}, probe: []string{"php", "-r", "require 'Predis/autoload.php';"}},
	{Name: "redis-rb", Modes: defaultModes, command: []string{"ruby", "redis_rb.rb"}, probe: []string{"ruby", "-e", "require 'redis'"}},
	{Name: "redis-lua", Modes: []Mode{Single}, command: []string{"lua5.1", "redis_lua.lua"}, probe: []string{"lua5.1", "-e", "require 'redis'"}},
	{Name: "perl-redis", Modes: []Mode{Single, Sentinel}, command: []string{"perl", "redis_pl.pl"}, probe: []string{"perl", "-e", "use Redis"}},
	{
		Name: "upstash-redis", Modes: []Mode{HTTP}, command: []string{"node", "upstash.js", "@upstash/redis"}, probe: npm("@upstash/redis"),
		lacks: map[Mode]string{HTTP: "pubsub"},
	},
	{
		Name: "upstash-ratelimit", Modes: []Mode{HTTP}, command: []string{"node", "upstash.js", "@upstash/ratelimit"}, probe: npm("@upstash/ratelimit"),
		lacks: map[Mode]string{HTTP: "pubsub"},
	},
	CLI,
}

var redisson = &Client{Name: "redisson", Modes: defaultModes, class: "clients.RedissonDriver"}

// CLI is hiredis, by way of redis-cli. Its pipelines are those of --pipe, which Tools checks.
var CLI = &Client{
	Name: "redis-cli", Modes: []Mode{Single, Cluster}, command: []string{"bash", "redis-cli.sh"}, probe: []string{"redis-cli", "--version"},
	lacks: map[Mode]string{Single: "pipeline", Cluster: "pipeline"},
}

func npm(name string) []string { return []string{"node", "-e", "require.resolve('" + name + "')"} }

// Paths holds the absolute paths of a run.
type Paths struct {
	Root   string // of the module
	Binary string // raftkv with the faults tag, which package fleet needs for clocks
	Dir    string // for data and logs

	flags []string // for the nodes of a test
}

func (p Paths) drivers() string {
	return filepath.Join(p.Root, "tests", "harness", "clients", "testdata")
}

// built returns a path under the drivers' build directory.
func (p Paths) built(names ...string) string {
	return filepath.Join(p.Root, ".build", "clients", filepath.Join(names...))
}

// Build builds the Go drivers of clients, and raftkv unless the environment names a binary. It may
// download modules. It returns the path of raftkv.
func Build(clients []*Client) (binary string, err error) {
	var p Paths
	if p.Root, err = proc.NoteSources(); err != nil {
		return "", err
	}
	for _, c := range clients {
		if c.build == nil {
			continue
		}
		cmd := exec.Command("go", slices.Concat([]string{"build", "-buildvcs=false", "-o", p.built("bin", c.Name)}, c.build)...)
		cmd.Dir = filepath.Join(p.drivers(), "go")
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("build the driver for %s: %w\n%s", c.Name, err, out)
		}
	}
	if binary = os.Getenv(proc.FaultsEnv); binary != "" {
		return filepath.Abs(binary)
	}
	return proc.Binary("faults")
}

// Missing returns an error if the library is not installed.
func (c *Client) Missing(p Paths) error {
	if c.class != "" {
		return c.driver(p, nil).Err
	}
	if c.probe == nil {
		return nil
	}
	if out, err := c.script(p, c.probe).CombinedOutput(); err != nil {
		return fmt.Errorf("%s is not installed: %w\n%s", c.Name, err, out)
	}
	return nil
}

// driver returns the command line of the driver.
func (c *Client) driver(p Paths, args []string) *exec.Cmd {
	if c.build != nil {
		return exec.Command(p.built("bin", c.Name), args...)
	}
	if c.class != "" {
		cmd, err := java.Command(c.class, args...)
		if err != nil {
			return &exec.Cmd{Path: "java", Err: err}
		}
		return cmd
	}
	return c.script(p, slices.Concat(c.command, args))
}

// script returns a command that finds the client's library.
func (c *Client) script(p Paths, words []string) *exec.Cmd {
	modules := p.built("node", "node_modules")
	if c.framework {
		modules = filepath.Join(p.Root, ".build", "node", "node_modules")
	}
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = p.drivers()
	cmd.Env = append(os.Environ(), "NODE_PATH="+modules, "NODE_COMPILE_CACHE="+p.built("..", "node-compile-cache"), "LC_ALL=C.UTF-8")
	if c.modules != "" {
		cmd.Env = append(cmd.Env, "PYTHONPATH="+p.built(c.modules))
	}
	return cmd
}
