package importer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// Group is one group of a sharded cluster.
type Group struct {
	*Cluster
	Name  string
	Slots int // how many it owned when it was listed

	ranges string // those slots, separated by spaces
	bytes  int64  // of their keys
}

// Groups returns the groups of the cluster, starting with the home group, or nil if it has only one.
// It omits groups that are out of service and own no slots.
func (c *Cluster) Groups(ctx context.Context) (groups []Group, err error) {
	conn, err := c.DialLeader(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	list, err := listGroups(conn)
	for _, entry := range list {
		g := Group{Cluster: c, Name: stringField(entry, "name"), Slots: int(intField(entry, "slots")), ranges: stringField(entry, "ranges"), bytes: intField(entry, "bytes")}
		if g.Slots == 0 && g.Name != shard.Home && stringField(entry, "status") != string(shard.Active) {
			continue
		}
		if id := stringField(entry, "id"); id != c.ID() {
			members := memberAddresses(entry)
			if len(members) == 0 {
				return nil, fmt.Errorf("%s knows no node of group %s: see RAFT.GROUP LIST", conn.Address, g.Name)
			}
			g.Cluster = &Cluster{seed: c.seed.At(members[0]), discovered: true, id: id, members: members}
		}
		g.oneGroup.Store(true)
		if g.Name == shard.Home {
			groups = slices.Insert(groups, 0, g)
		} else {
			groups = append(groups, g)
		}
	}
	return groups, err
}

// keepToGroup makes SCAN and INFO on c cover one group, even at a port that routes. A port for cluster clients needs no
// permission for that.
func keepToGroup(c *client.Conn) error {
	_, err := c.Do("CLIENT", "CAPA", "one-group")
	if !isUnavailable(err) {
		return err
	}
	if hello, _ := c.Do("HELLO"); stringField(hello, "mode") != "standalone" {
		return nil
	}
	return fmt.Errorf("%s routes to all groups, so this user needs +client|capa: %w", c.Address, err)
}

// listGroups returns the entries of RAFT.GROUP LIST if there are several. It does not send that command
// to a cluster of one group, which need not know or permit it.
func listGroups(c *client.Conn) ([]resp.Value, error) {
	if sharded, err := isSharded(c); !sharded {
		return nil, err
	}
	list, err := c.Do("RAFT.GROUP", "LIST")
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot list the groups of %s: %w", c.Address, err)
	case len(list.Elems) < 2:
		return nil, nil
	}
	return list.Elems, nil
}

// isSharded reports whether c leads to a node of a sharded RaftKV cluster. It uses HELLO, which no ACL
// can deny, or INFO if HELLO is disabled. It returns only connection errors.
func isSharded(c *client.Conn) (bool, error) {
	hello, err := c.Do("HELLO")
	if client.Code(err) == "" {
		return stringField(hello, "raft_group") != "", err
	}
	info, err := c.Info("raft")
	if client.Code(err) == "" {
		return info["raft_group"] != "", err
	}
	return false, nil
}

// memberAddresses returns the RESP addresses in a RAFT.STATUS reply or an entry of RAFT.GROUP LIST.
func memberAddresses(status resp.Value) (addresses []string) {
	nodes, _ := status.Lookup("nodes")
	for _, n := range nodes.Elems {
		if address := stringField(n, "resp"); address != "" {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// spreadTimeout limits the wait for the home group's functions to reach the other groups.
const spreadTimeout = time.Minute

// awaitFunctions waits until each group with an open import has the functions of the home group.
func (f *fanout) awaitFunctions() error {
	if !f.sharded() {
		return nil
	}
	var revision int64 // of the home group's common state
	deadline := time.Now().Add(spreadTimeout)
	return f.each(func(g *route) error {
		for ; ; sleep.For(g.ctx, retryInterval) {
			list, err := g.do("LIST")
			if err != nil || len(list.Elems) == 0 {
				return err
			}
			switch has := intField(list.Elems[0], "common"); {
			case g == f.home():
				revision = has
				return nil
			case has >= revision:
				return nil
			case time.Now().After(deadline):
				return fmt.Errorf("group %s has not received the functions of the home group: see RAFT.GROUP LIST", g.group)
			}
		}
	})
}
