package importer

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/resp"
)

// slotRange is an inclusive range of hash slots.
type slotRange struct{ first, last int }

var allSlots = []slotRange{{0, resp.Slots - 1}}

// master is a source server that owns some or all slots.
type master struct {
	address client.Address
	slots   []slotRange // sorted
}

func (m master) ownsAllSlots() bool { return slices.Equal(m.slots, allSlots) }

// ownsSlotZero reports whether m owns slot 0. Functions and scripts are identical on all masters,
// so they are copied from this master only.
func (m master) ownsSlotZero() bool { return m.slots[0].first == 0 }

func (m master) ownsKey(key []byte) bool {
	if m.ownsAllSlots() {
		return true
	}
	slot := resp.Slot(key)
	i, _ := slices.BinarySearchFunc(m.slots, slot, func(r slotRange, slot int) int { return r.last - slot })
	return i < len(m.slots) && m.slots[i].first <= slot
}

// source is a running Redis server or Redis Cluster.
type source struct {
	seed    client.Address
	cluster bool
	foreign bool             // INFO shows that the source is not RaftKV
	raftID  string           // cluster ID, if the source is RaftKV
	masters []master         // sorted by first slot
	nodes   []client.Address // all nodes of a Redis Cluster, including replicas
}

// name returns the name of the import that copies master m. The name depends on the slots rather
// than the node, so it survives a failover.
func (s *source) name(m master) string {
	if m.ownsAllSlots() {
		return s.seed.Host
	}
	return fmt.Sprintf("%s from slot %d (%08x)", s.seed.Host, m.slots[0].first, crc32.ChecksumIEEE(fmt.Append(nil, m.slots)))
}

// owns reports whether the named import belongs to this source, under any slot assignment.
func (s *source) owns(name string) bool {
	return name == s.seed.Host || strings.HasPrefix(name, s.seed.Host+" from slot ")
}

// errResharding stops replication from all masters. A migrating key is deleted in one stream and
// restored in another, and the streams are not ordered relative to each other.
var errResharding = errors.New("the source is migrating slots between masters")

// discover determines the type and topology of the server at a. If INFO is inconclusive, a server
// that answers CLUSTER NODES is treated as a cluster.
func discover(ctx context.Context, a client.Address) (*source, error) {
	c, err := client.Dial(ctx, a)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	info, err := c.Info("default")
	if err != nil && client.Code(err) == "" {
		return nil, err
	}
	s := &source{seed: a, masters: []master{{a, allSlots}}}
	s.foreign = info["redis_version"] != "" && info["raftkv_version"] == ""
	if err := s.checkNotSharded(c); err != nil {
		return nil, err
	}
	switch {
	case info["redis_mode"] == "sentinel" || info["server_mode"] == "sentinel":
		return nil, fmt.Errorf("%s is %w", a, ErrSentinel)
	case info["raftkv_version"] != "":
		info, _ = c.Info("raft")
		s.raftID = info["raft_cluster_id"]
	case info["cluster_enabled"] == "1", info["cluster_enabled"] == "" && supportsCommand(c, "CLUSTER", "NODES"):
		s.cluster = true
		if err := s.readNodes(c); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// checkNotSharded rejects a node of a sharded RaftKV cluster, which has only its own group's keys. It must
// precede every copy, because a cluster can gain a group during an import.
func (s *source) checkNotSharded(c *client.Conn) error {
	if s.foreign {
		return nil
	}
	switch sharded, err := isSharded(c); {
	case err != nil:
		return retryableError{err}
	case sharded:
		return fmt.Errorf("%s is part of a sharded RaftKV cluster, which cannot be the source of a live import: use raftkv backup and raftkv restore", c.Address)
	}
	return nil
}

func supportsCommand(c *client.Conn, command ...string) bool {
	_, err := c.Do(command...)
	return err == nil
}

// checkReachable verifies that every master accepts a connection and the credentials.
func (s *source) checkReachable(ctx context.Context) error {
	for _, m := range s.masters {
		c, err := client.Dial(ctx, m.address)
		if err != nil {
			return err
		}
		c.Close()
	}
	return nil
}

// checkNotFenced returns an error if an earlier cut-over has fenced the source.
func (s *source) checkNotFenced(ctx context.Context) error {
	if wasCutOver(ctx, s.masters[0]) {
		return fmt.Errorf("%s was already cut over, so its data is stale; to import it anyway, first run %s", s.seed, rollBackCommand)
	}
	return nil
}

// checkCutOver returns an error if this kind of source cannot be fenced.
func (s *source) checkCutOver() error {
	if s.raftID != "" {
		return fmt.Errorf("%s is a RaftKV cluster, which does not support cut-over: see raftkv help changes", s.seed)
	}
	return nil
}

// refresh returns the current topology, as reported by the first node that answers.
func (s *source) refresh(ctx context.Context) (now *source, err error) {
	if !s.cluster {
		return s, nil
	}
	for _, node := range append([]client.Address{s.seed}, s.nodes...) {
		var c *client.Conn
		if c, err = client.Dial(ctx, node); err != nil {
			continue
		}
		now = &source{seed: s.seed, cluster: true, foreign: s.foreign}
		err = now.readNodes(c)
		c.Close()
		if err == nil || errors.Is(err, errResharding) {
			break
		}
	}
	return now, err
}

// masterOf returns the master that currently owns the slots of m.
func (s *source) masterOf(ctx context.Context, m master) (master, error) {
	now, err := s.refresh(ctx)
	if err != nil {
		return m, err
	}
	for _, other := range now.masters {
		if slices.Equal(other.slots, m.slots) {
			return other, nil
		}
	}
	return m, errResharding
}

// checkSlotsUnchanged returns errResharding unless the node at c reports a master with exactly the
// slots of m. c must be connected to m, since a node reports only its own migrating slots.
func (s *source) checkSlotsUnchanged(c *client.Conn, m master) error {
	if !s.cluster {
		return nil
	}
	now := &source{seed: s.seed}
	if err := now.readNodes(c); err != nil {
		return err
	}
	if !slices.ContainsFunc(now.masters, func(other master) bool { return slices.Equal(other.slots, m.slots) }) {
		return errResharding
	}
	return nil
}

// readNodes loads the topology from CLUSTER NODES. Source: valkey-doc/commands/cluster-nodes.md.
func (s *source) readNodes(c *client.Conn) error {
	reply, err := c.Do("CLUSTER", "NODES")
	if err != nil {
		return fmt.Errorf("cannot get the cluster topology from %s: %w", c.Address, err)
	}
	s.masters, s.nodes = nil, nil
	covered := 0
	for line := range strings.Lines(reply.Text()) {
		fields := strings.Fields(line)
		if len(fields) < 8 || strings.Contains(fields[2], "noaddr") {
			continue
		}
		m := master{address: s.nodeAddress(c.Address, fields[1])}
		s.nodes = append(s.nodes, m.address)
		for _, field := range fields[8:] {
			r, err := parseSlots(field)
			if err != nil {
				return err
			}
			m.slots, covered = append(m.slots, r), covered+r.last-r.first+1
		}
		if len(m.slots) > 0 {
			slices.SortFunc(m.slots, func(a, b slotRange) int { return a.first - b.first })
			s.masters = append(s.masters, m)
		}
	}
	if covered != resp.Slots {
		return fmt.Errorf("the masters of %s cover only %d of %d slots: repair the cluster with redis-cli --cluster fix", c.Address, covered, resp.Slots)
	}
	slices.SortFunc(s.masters, func(a, b master) int { return a.slots[0].first - b.slots[0].first })
	return nil
}

// nodeAddress parses an "ip:port@bus[,hostname[,...]]" field reported by the node at from.
func (s *source) nodeAddress(from client.Address, field string) client.Address {
	hostPort, rest, _ := strings.Cut(field, "@")
	_, rest, _ = strings.Cut(rest, ",")
	a := from.At(hostPort)
	a.Aliases.Announced, _, _ = strings.Cut(rest, ",")
	a.Aliases.Seed, _, _ = net.SplitHostPort(s.seed.Host)
	return a
}

func parseSlots(field string) (r slotRange, err error) {
	if field[0] == '[' {
		return r, errResharding
	}
	first, last, isRange := strings.Cut(field, "-")
	if !isRange {
		last = first
	}
	if r.first, err = strconv.Atoi(first); err == nil {
		r.last, err = strconv.Atoi(last)
	}
	if err != nil || r.first > r.last || r.last >= resp.Slots {
		return r, fmt.Errorf("invalid slot range in CLUSTER NODES: %.40q", field)
	}
	return r, nil
}
