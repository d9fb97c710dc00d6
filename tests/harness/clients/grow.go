//go:build linux

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/harness/hashtag"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	growGroups = 3
	// growWatch bounds each wait for the drivers to be steady.
	growWatch = 10 * time.Second
	// growTimeout bounds each rebalance.
	growTimeout = 3 * time.Minute
	// removalWait is how long the nodes of a removed group keep running, as the manual advises. Lettuce and Redisson
	// reload the slot map only every 5 s, and may send commands to those nodes until then.
	removalWait = 10 * time.Second
)

// Grow loads one group with keys, adds two groups and removes them again, while clients write to slots that move.
type Grow struct {
	Pairs    []Pair
	Keys     int
	MoveRate string // the value of that setting
	// Kills makes the run kill each group's leader three times: while slots move out, after that, and while they return.
	Kills bool
}

// growRun is a run of Grow.
type growRun struct {
	Grow
	paths  Paths
	all    *fleet.Fleet
	home   *fleet.Fleet
	others []*fleet.Fleet

	drivers []*driver
	writing sync.WaitGroup
	stats   map[string]proc.Group // each group's last entry in RAFT.GROUP LIST
	result  Growth
}

// Run does the run in a private network. network.Isolate must have started the process.
func (g Grow) Run(p Paths) (_ *Growth, err error) {
	if p.Dir, err = os.MkdirTemp(p.Dir, "grow-"); err != nil {
		return nil, err
	}
	nw, err := network.New(growGroups*hosts + 1)
	if err != nil {
		return nil, err
	}
	defer nw.Close()
	all, err := fleet.New(nw, fleet.Options{Binary: p.Binary, Dir: p.Dir, Forward: true})
	if err != nil {
		return nil, err
	}
	all.Nodes = all.Nodes[:growGroups*hosts] // the last side is for the drivers
	defer func() { err = errors.Join(err, nodes{all}.close()) }()
	groups := all.Split(hosts)
	for _, group := range groups {
		if err := group.Start(proc.Timeout); err != nil {
			return nil, fmt.Errorf("start group %s: %w", group.Group, err)
		}
	}
	r := &growRun{Grow: g, paths: p, all: all, home: groups[0], others: groups[1:], stats: map[string]proc.Group{}}
	if err := r.home.Admin("CONFIG", "SET", "move-rate", g.MoveRate); err != nil {
		return nil, err
	}
	defer r.stopDrivers()
	for _, phase := range []func() error{r.fill, r.grow, r.shrink, r.evaluate} {
		if err := phase(); err != nil {
			return nil, err
		}
	}
	return &r.result, nil
}

func (r *growRun) fill() error {
	return r.eachKey(func(p redis.Pipeliner, key, value string) func() error {
		return p.Set(context.Background(), key, value, 0).Err
	})
}

func (r *growRun) grow() error {
	if err := r.startDrivers(); err != nil {
		return err
	}
	if err := r.rebalance("1 to 3", func() error { return r.home.AddGroups(r.others) }); err != nil {
		return err
	}
	if err := r.startDrivers(); err != nil { // these check their features on a sharded cluster
		return err
	}
	if err := r.killLeaders(); err != nil {
		return err
	}
	return r.atHome(0, func(c *redis.Client) error {
		for _, d := range r.drivers {
			if err := c.Exists(context.Background(), d.prefix()).Err(); !redis.HasErrorPrefix(err, "MOVED") {
				return fmt.Errorf("the slot of %s has not left the home group (error: %v)", d.Client.Name, err)
			}
		}
		return nil
	})
}

// shrink removes the other groups and stops their nodes.
func (r *growRun) shrink() error {
	err := r.rebalance("3 to 1", func() (err error) {
		for _, g := range r.others {
			err = errors.Join(err, r.home.Admin("RAFT.GROUP", "REMOVE", g.Group))
		}
		return err
	})
	awaitSteady(r.drivers, time.Now().Add(removalWait), removalWait+growWatch)
	for _, g := range r.others {
		g.Close()
	}
	r.awaitSteady()
	return err
}

// evaluate compares the home group's data with the acknowledged writes.
func (r *growRun) evaluate() (err error) {
	end := time.Now()
	r.stopDrivers()
	if r.result.Pauses, err = r.all.MovePauses(); err != nil {
		return err
	}
	for i, d := range r.drivers {
		err = errors.Join(err, r.atHome(d.Mode.database(), func(c *redis.Client) error {
			stored, err := c.LRange(context.Background(), d.prefix()+"writes", 0, -1).Result()
			h := d.answers()
			if err != nil || len(h) == 0 {
				return fmt.Errorf("read the %d writes of %s: %v", len(h), d.Client.Name, err)
			}
			o := h.outcome(h[0].at, end, stored)
			o.Version = d.version
			r.result.Rows = append(r.result.Rows, GrowthRow{Row{Pair: d.Pair, Ours: o}, i >= len(r.Pairs), len(h)})
			return nil
		}))
	}
	return errors.Join(err, r.eachKey(func(p redis.Pipeliner, key, want string) func() error {
		get := p.Get(context.Background(), key)
		return func() error {
			if got, err := get.Result(); got != want {
				return fmt.Errorf("after the moves, %s is %q, want %q (error: %v)", key, got, want, err)
			}
			r.result.Intact++
			return nil
		}
	}))
}

// rebalance makes a change to the groups, and measures the moves that follow.
func (r *growRun) rebalance(name string, change func() error) error {
	phase, began := Rebalance{Name: name}, time.Now()
	if err := errors.Join(change(), r.home.AwaitCaughtUp(proc.Timeout)); err != nil {
		return err
	}
	if err := r.killLeaders(); err != nil {
		return err
	}
	err := proc.Poll(growTimeout, func() error {
		time.Sleep(40 * time.Millisecond) // each poll involves all leaders
		groups, err := r.home.Groups()
		for _, g := range groups { // a removed group takes its statistics with it
			if g.Status == "active" {
				phase.Bytes += max(g.MovedBytes-r.stats[g.Name].MovedBytes, 0)
				r.result.MaxPause = max(r.result.MaxPause, time.Duration(g.MaxPauseMicros)*time.Microsecond)
				r.stats[g.Name] = g
			}
		}
		return errors.Join(err, proc.Balanced(groups))
	})
	if err != nil {
		return fmt.Errorf("%s groups: %w", name, err)
	}
	if phase.Took = time.Since(began); !r.Kills { // a killed leader takes its statistics with it
		r.result.Rebalances = append(r.result.Rebalances, phase)
	}
	return nil
}

// entry returns the node to which the clients with one address connect.
func (r *growRun) entry() *fleet.Node { return r.home.Nodes[1] }

// killLeaders kills and restarts the leader of one group after the other, if the run has kills.
func (r *growRun) killLeaders() error {
	if !r.Kills {
		return nil
	}
	for _, g := range append([]*fleet.Fleet{r.home}, r.others...) {
		if err := r.killLeader(g); err != nil {
			return fmt.Errorf("kill the leader of %s: %w", g.Group, err)
		}
	}
	return nil
}

// killLeader spares the entry node, without which its clients have no server: it transfers leadership first.
func (r *growRun) killLeader(g *fleet.Fleet) error {
	var leader *fleet.Node
	err := proc.Poll(proc.Timeout, func() error {
		if leader, _ = g.Leader(); leader == r.entry() {
			return errors.Join(errors.New("the entry node leads"), g.Admin("RAFT.TRANSFER"))
		} else if leader == nil {
			return errors.New("no leader")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if groups, err := r.home.Groups(); err == nil && proc.Balanced(groups) != nil {
		r.result.KillsInMoves++
	}
	r.result.Kills++
	leader.Kill()
	if g.AwaitLeader(proc.Timeout) == nil {
		return errors.New("no other node took over")
	}
	if err := errors.Join(leader.Start(), g.AwaitCaughtUp(proc.Timeout)); err != nil {
		return err
	}
	r.awaitSteady()
	return nil
}

// addrs returns the addresses that a client is given.
func (r *growRun) addrs(mode Mode) []string {
	switch mode {
	case Single:
		return []string{r.entry().ForwardAddr()}
	case HTTP:
		return []string{r.entry().HTTPAddr()}
	}
	return r.home.RESPAddrs()
}

// startDrivers starts a driver for each client. Their slots are spread over the upper half, which the home
// group gives away.
func (r *growRun) startDrivers() error {
	for i, pair := range r.Pairs {
		c := pair.Client
		slot := resp.Slots/2 + i*resp.Slots/2/len(r.Pairs) + len(r.drivers)
		d := &driver{Pair: pair, tag: hashtag.For(slot)}
		d.log = filepath.Join(r.paths.Dir, fmt.Sprintf("%s-%d.log", c.Name, slot))
		d.cmd = c.driver(r.paths, append([]string{string(d.Mode), strconv.Itoa(d.Mode.database()), d.prefix()}, r.addrs(d.Mode)...))
		r.drivers = append(r.drivers, d)
		if err := d.start(r.all.Net.Side(len(r.all.Nodes))); err != nil {
			return fmt.Errorf("%s: %w", c.Name, err)
		}
		r.writing.Go(d.write)
	}
	r.awaitSteady()
	return nil
}

func (r *growRun) awaitSteady() { awaitSteady(r.drivers, time.Now().Add(time.Second), growWatch) }

func (r *growRun) stopDrivers() {
	for _, d := range r.drivers {
		d.stop()
	}
	r.writing.Wait()
}

// eachKey pipelines a command for each loaded key to the home group. queue returns the check of the reply.
func (r *growRun) eachKey(queue func(p redis.Pipeliner, key, value string) (check func() error)) error {
	const batch = 2000
	return r.atHome(0, func(c *redis.Client) error {
		for first := 0; first < r.Keys; first += batch {
			p := c.Pipeline()
			var checks []func() error
			for n := first; n < min(first+batch, r.Keys); n++ {
				checks = append(checks, queue(p, "key:"+strconv.Itoa(n), strings.Repeat(fmt.Sprintf("%010d", n), 10)))
			}
			_, _ = p.Exec(context.Background()) // each command has its own error
			for _, check := range checks {
				if err := check(); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// atHome calls use with a client of the home group's leader.
func (r *growRun) atHome(db int, use func(*redis.Client) error) error {
	_, addr, err := nodes{r.home}.leader()
	if err != nil {
		return err
	}
	c := connect(r.all.Net, addr, db)
	defer c.Close()
	return use(c)
}
