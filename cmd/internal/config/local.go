package config

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
)

// Local is the configuration of raftkv run-local.
type Local struct {
	Port         int    `group:"addresses" default:"6379" help:"Port of node1 for Redis clients; node2 and node3 use the next two."`
	HTTPPort     int    `group:"addresses" name:"http-port" default:"8080" help:"Port of node1 for HTTP; node2 and node3 use the next two."`
	RaftPort     int    `group:"addresses" default:"8000" help:"Port of node1 for the other nodes; node2 and node3 use the next two."`
	ForwardPort  *int   `group:"addresses" placeholder:"PORT" help:"Port of node1 that acts as a standalone Redis and forwards to the leader; node2 and node3 use the next two. 0 opens none (default: --port plus 10, or the next free ports in steps of 10)."`
	SentinelPort int    `group:"addresses" placeholder:"PORT" help:"Additional port of node1 that acts as a Redis Sentinel; node2 and node3 use the next two."`
	Network      string `group:"addresses" enum:"lan,wan" default:"lan" help:"How soon the nodes replace a leader that stops responding. Choose wan if the machine is so busy that it stalls."`
	FollowerMode string `group:"clients" enum:"redirect,forward" default:"redirect" help:"How a follower handles commands on --port that need the leader: redirect replies with MOVED; forward proxies them."`
	FollowerRole string `group:"clients" enum:"master,replica" default:"master" help:"Role that a follower reports on its standalone ports. Use replica for clients that are given all nodes and expect one master."`
	Groups       int    `group:"node" default:"1" help:"Number of groups of three nodes, up to 16. Several groups share the slots, and use the ports that follow."`
	DataDir      string `group:"node" default:"data/run" type:"plain" help:"Directory for the nodes' data and logs."`
	Encryption
	Help bool `group:"other" short:"h" help:"Print this help."`
}

// LocalNodes is the number of nodes that raftkv run-local starts for each group.
const LocalNodes = 3

// MaxLocalGroups limits --groups.
const MaxLocalGroups = 16

const localDescription = "Runs a cluster of three nodes on this machine, each in its own process, until Ctrl-C. " +
	"The next run continues with the same data."

// ParseLocal parses the arguments of raftkv run-local. Its results are as for ParseInvocation.
func ParseLocal(args []string, out io.Writer) (l *Local, done bool, err error) {
	l = &Local{}
	done, err = parseSubcommand(l, subcommand{name: "raftkv run-local", description: localDescription, out: out}, args)
	if err != nil || done {
		return nil, done, err
	}
	if err := cmp.Or(l.inheritKeyFile(), l.checkGroups(), l.checkPorts()); err != nil {
		return nil, false, err
	}
	return l, false, nil
}

func (l *Local) checkGroups() error {
	if l.Groups < 1 || l.Groups > MaxLocalGroups {
		return Usagef("--groups must be between 1 and %d, not %d", MaxLocalGroups, l.Groups)
	}
	return nil
}

// checkPorts verifies that the port ranges are valid and do not overlap.
func (l *Local) checkPorts() error {
	type base struct {
		flag string
		port int
	}
	bases := []base{{"--port", l.Port}, {"--http-port", l.HTTPPort}, {"--raft-port", l.RaftPort}}
	for _, b := range []base{{"--forward-port", l.forwardPort()}, {"--sentinel-port", l.SentinelPort}} {
		if b.port != 0 {
			bases = append(bases, b)
		}
	}
	count := l.Groups * LocalNodes
	for i, b := range bases {
		if b.port < 1 || b.port > 65535-count+1 {
			return Usagef("%s must be between 1 and %d, not %d", b.flag, 65535-count+1, b.port)
		}
		for _, other := range bases[:i] {
			if b.port < other.port+count && other.port < b.port+count {
				return Usagef("%s %d and %s %d overlap: each needs %d ports", other.flag, other.port, b.flag, b.port, count)
			}
		}
	}
	return nil
}

// forwardPort returns node1's forwarding port, or 0 if there is none.
func (l *Local) forwardPort() int {
	if l.ForwardPort == nil {
		return 0
	}
	return *l.ForwardPort
}

// ChooseForwardPort sets ForwardPort, unless it was given, to the first range above Port whose
// addresses are all free. If it finds none, there are no forwarding ports.
func (l *Local) ChooseForwardPort(free func(addr string) bool) {
	const step, maxTries = 10, 10
	for try := 1; try <= maxTries && l.ForwardPort == nil; try++ {
		l.ForwardPort = new(l.Port + try*step)
		usable := l.checkPorts() == nil
		for n := 1; n <= l.Groups*LocalNodes; n++ {
			usable = usable && free(l.Node(n).ForwardAddr)
		}
		if !usable {
			l.ForwardPort = nil
		}
	}
}

// Node returns the configuration of node n, counted from 1 across all groups. It lists its whole group in
// --join, so that a node whose data was deleted rejoins instead of bootstrapping a new cluster.
func (l *Local) Node(n int) *Config {
	at := func(base int) string { return fmt.Sprintf("127.0.0.1:%d", base+n-1) }
	c := &Config{
		NodeID:   fmt.Sprintf("node%d", n),
		RESPAddr: at(l.Port), HTTPAddr: at(l.HTTPPort), RaftAddr: at(l.RaftPort),
	}
	c.FollowerMode, c.FollowerRole = l.FollowerMode, l.FollowerRole
	c.Network, c.Encryption = l.Network, l.Encryption
	if port := l.forwardPort(); port != 0 {
		c.ForwardAddr = at(port)
	}
	if l.SentinelPort != 0 {
		c.SentinelAddr = at(l.SentinelPort)
	}
	group := (n - 1) / LocalNodes
	if group > 0 {
		c.Group, c.Home = fmt.Sprint("g", group+1), l.raftAddrs(0)
		c.NodeID = fmt.Sprint(c.Group, "-node", n-group*LocalNodes)
	} else if l.Groups > 1 {
		c.CrossSlot = "refuse"
	}
	c.DataDir, c.Join = filepath.Join(l.DataDir, c.NodeID), l.raftAddrs(group)
	return c
}

// raftAddrs returns the Raft addresses of a group, where 0 is the home group.
func (l *Local) raftAddrs(group int) (addrs []string) {
	for i := range LocalNodes {
		addrs = append(addrs, fmt.Sprintf("127.0.0.1:%d", l.RaftPort+group*LocalNodes+i))
	}
	return addrs
}
