package importer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/resp"
)

// errSourceShrank stops an import whose cluster may hold the only remaining copy of the data.
var errSourceShrank = errors.New("it may have restarted without its data")

// checkRestarts calls checkSourceKept for each master whose run ID is not in seen, and then adds that ID. If mayShrink is
// set, it only adds the IDs.
func (p *scanPass) checkRestarts(ctx context.Context, seen map[string]bool, mayShrink bool) error {
	for i, c := range p.conns {
		info, err := c.Info("server")
		if err != nil && client.Code(err) == "" { // a proxy may refuse INFO
			return sourceError(c, err)
		}
		id := info["run_id"]
		if id != "" && !seen[id] && !mayShrink {
			m := p.masters[i]
			if err := p.w.checkSourceKept(ctx, m, func() (int64, error) { return p.countCopies(ctx, m) }); err != nil {
				return err
			}
		}
		seen[id] = true
	}
	return nil
}

// countCopies counts the cluster's keys in m's slots with SCAN, which a pass needs anyway to delete any key.
func (p *scanPass) countCopies(ctx context.Context, m master) (n int64, err error) {
	err = p.scanCluster(ctx, func(_ int, keys []resp.Value) error {
		for _, key := range keys {
			if m.ownsKey(key.Str) {
				n++
			}
		}
		return nil
	})
	return n, err
}

// checkSourceKept returns errSourceShrank if a new copy of m would delete over half of the keys that were copied from it.
// A test for an empty source would not do, because its clients start to refill it at once. fallback returns the number
// of copied keys if this user may not ask the cluster for it.
func (f *fanout) checkSourceKept(ctx context.Context, m master, fallback func() (int64, error)) error {
	var copied int64
	left, err := countSourceKeys(ctx, m.address)
	if err == nil {
		if copied, err = f.countKeys(ctx, m.slots); isUnavailable(err) {
			copied, err = fallback()
		}
	}
	switch {
	case isUnavailable(err):
		f.home().out.printf("Warning: cannot check whether %s has lost its data: %v.", m.address, err)
	case err != nil:
		return retryableError{err}
	case left < copied/2:
		return fmt.Errorf("%s has only %s, but the cluster has about %s from it, so %w: "+
			"keep the cluster's keys with raftkv import --abort, or replace them by rerunning this command with --flush",
			m.address, plural(left, "key"), plural(copied, "key"), errSourceShrank)
	}
	return nil
}

func countSourceKeys(ctx context.Context, a client.Address) (int64, error) {
	c, err := client.Dial(ctx, a)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	return countKeys(c)
}

// countKeys sums route.countKeys over the groups.
func (f *fanout) countKeys(ctx context.Context, slots []slotRange) (total int64, err error) {
	err = f.each(func(g *route) error {
		n, err := g.countKeys(ctx, slots)
		total += n
		return err
	})
	return total, err
}

// countKeys returns the number of the group's keys in some slots, or a lower bound if the group has other slots too.
func (g *route) countKeys(ctx context.Context, slots []slotRange) (n int64, err error) {
	cluster, running := g.to.(*Cluster)
	common := intersect(g.slots, slots)
	if !running || len(common) == 0 {
		return 0, nil
	}
	err = (&target{Group: Group{Name: g.group, Cluster: cluster}}).with(ctx, func(c *client.Conn) (err error) {
		if n, err = countKeys(c); err == nil && countSlots(common) < countSlots(g.slots) {
			var share float64
			share, err = minShare(c, master{slots: common})
			n = int64(float64(n) * share)
		}
		return err
	})
	return n, err
}

// minShare returns a lower bound for the share of a server's keys that belong to m. It samples the keys, because hash
// tags can put most of them into a few slots.
func minShare(c *client.Conn, m master) (float64, error) {
	const samples, pipeline, deviations = 4096, 256, 3
	hits := 0.0
	for range samples / pipeline {
		for range pipeline {
			c.Send([]byte("RANDOMKEY"))
		}
		err := c.Flush()
		for i := 0; i < pipeline && err == nil; i++ {
			var key resp.Value
			if key, err = c.Receive(); err == nil && key.Kind == resp.KindBulk && m.ownsKey(key.Str) {
				hits++
			}
		}
		if err != nil {
			return 0, err
		}
	}
	return max(hits-deviations*math.Sqrt(hits), 0) / samples, nil
}

// countKeys returns the number of keys in all databases of a server.
func countKeys(c *client.Conn) (int64, error) {
	info, err := c.Info("keyspace")
	return keysIn(info), err
}

// keysIn returns the number of keys that a reply to INFO lists.
func keysIn(info map[string]string) (total int64) {
	for name, value := range info {
		var n int64
		if _, err := fmt.Sscanf(value, "keys=%d", &n); err == nil && strings.HasPrefix(name, "db") {
			total += n
		}
	}
	return total
}

func countSlots(ranges []slotRange) (n int64) {
	for _, r := range ranges {
		n += int64(r.last - r.first + 1)
	}
	return n
}
