package config

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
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
