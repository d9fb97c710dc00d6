package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
)

// checkJoin validates --join and removes this node's own address, so that all nodes can share one
// list. A list with no other address has no effect.
func (c *Config) checkJoin() error {
	var others []string
	addrs := 0
	for _, item := range c.Join {
		item = strings.TrimSpace(item)
		var err error
		switch {
		case item == "" && len(c.Join) > 1:
			continue // templates often leave a trailing comma
		case strings.HasPrefix(item, api.JoinExpect):
			others = append(others, item)
			continue
		case strings.HasPrefix(item, api.JoinService):
			err = checkService(item)
		default:
			err = CheckDialable(item)
		}
		if err != nil {
			return Usagef("--join: %v", err)
		}
		if addrs++; !c.isOwnRaft(item) {
			others = append(others, item)
		}
	}
	nodes, err := api.ExpectedSize(others)
	if err != nil {
		return Usagef("--join: %v", err)
	}
	if nodes > 0 && addrs == 0 {
		return Usagef("--join: specify the addresses of the %d nodes, for example --join kv.example:8000,expect=%[1]d", nodes)
	}
	if c.Learner && !slices.ContainsFunc(others, func(item string) bool { return !strings.HasPrefix(item, api.JoinExpect) }) {
		return Usagef("--learner requires --join with the Raft address of another node")
	}
	c.Join = others
	return nil
}

// checkService validates a srv=NAME item.
func checkService(item string) error {
	name := strings.TrimPrefix(item, api.JoinService)
	if strings.Trim(name, "0123456789.") == "" || strings.Contains(name, ":") || !validHost(name) {
		return fmt.Errorf("%q: expected an SRV record name without a port, for example srv=_raft._tcp.kv.example", item)
	}
	return nil
}

// checkGroup validates --group, and rejects the settings that a sharded cluster cannot have.
func (c *Config) checkGroup() error {
	switch err := shard.CheckName(c.Group); {
	case c.Group == "":
	case err != nil:
		return Usagef("--group: %v", err)
	case c.Group == shard.Home:
		return Usagef("--group: home is the name of the first group, whose nodes run without --group: omit it, or choose another name")
	case c.Redis.NoRaft:
		return Usagef("--group requires --raft-addr, at which the other groups reach this node")
	case c.CrossSlot != "" && c.CrossSlot != "refuse" && c.CrossSlot != "split":
		return Usagef("--cross-slot must be refuse or split in a sharded cluster, not %s", c.CrossSlot)
	}
	return nil
}

// checkHome validates and trims the addresses in --home.
func (c *Config) checkHome() error {
	var addrs []string
	for _, addr := range c.Home {
		addr = strings.TrimSpace(addr)
		switch err := CheckDialable(addr); {
		case addr == "" && len(c.Home) > 1:
			continue // as in --join
		case c.Group == "":
			return Usagef("--home requires --group NAME; to add this node to the home group itself, use --join")
		case err != nil:
			return Usagef("--home: %v", err)
		case c.isOwnRaft(addr) || slices.Contains(c.Join, addr):
			return Usagef("--home: %s is a node of this group: list the home group's nodes in --home, and this group's in --join", addr)
		}
		addrs = append(addrs, addr)
	}
	c.Home = addrs
	return nil
}
