package forward

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// groups names the group of each node that clients use. The group's other node is numNodes further on.
var groups = [numNodes]string{"home", "g2", "g3"}

// startGroups starts groups of two nodes, so that routed commands go through a follower.
func (c *cluster) startGroups() error {
	if err := c.add("CONFIG SET cross-slot split"); err != nil {
		return err
	}
	for _, name := range groups[1:] {
		err := c.add("PING", "--group", name)
		if err == nil {
			err = c.nodes[0].await(fmt.Sprint("RAFT.GROUP ADD ", name, " ", c.nodes[len(c.nodes)-1].Raft))
		}
		if err != nil {
			return err
		}
	}
	if err := c.awaitBalanced(); err != nil {
		return err
	}
	for i, name := range groups {
		flags := []string{"--join", c.nodes[i].Raft}
		if i > 0 {
			flags = append(flags, "--group", name)
		}
		if err := c.add("FLUSHALL", flags...); err != nil {
			return err
		}
	}
	return nil
}

// awaitBalanced waits until no slot is left to move.
func (c *cluster) awaitBalanced() error {
	home := redis.NewClient(&redis.Options{Addr: c.nodes[0].RESP, Protocol: 2, ReadTimeout: ioTimeout})
	defer home.Close()
	return proc.Poll(2*proc.Timeout, func() error {
		if err := home.DBSize(context.Background()).Err(); err != nil { // the node then has the latest plan
			return err
		}
		reply, err := home.Do(context.Background(), "RAFT.GROUP", "LIST").Result()
		if err != nil {
			return err
		}
		list, err := proc.ParseGroups(reply)
		return errors.Join(err, proc.Balanced(list))
	})
}
