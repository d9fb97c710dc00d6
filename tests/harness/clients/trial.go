//go:build linux

package clients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
)

// Fault is what happens to the leader.
type Fault string

// The faults.
const (
	Kill      Fault = "kill"      // kill -9, and it stays dead
	Restart   Fault = "restart"   // kill -9, and it is started again at once
	Term      Fault = "term"      // SIGTERM, and it stays away
	Partition Fault = "partition" // all packets to and from its host are dropped
	Split     Fault = "split"     // only those of the other servers are: the programs still reach it
)

// Faults are all faults.
var Faults = []Fault{Kill, Restart, Term, Partition, Split}

// The servers have a side of the network each, and the programs have the next one.
const hosts = 3

// leastWatch is how long a trial goes on once there is a new leader, even if no client seems to
// notice it.
const leastWatch = 3 * time.Second

// errMoved says that the leader changed before the fault, as it may on a busy machine.
var errMoved = errors.New("the leader changed before the fault")

// servers are those of one system, on their hosts.
type servers interface {
	// start returns when they would survive a fault.
	start() error
	// leader returns the host of the server that takes the drivers' writes, and its address.
	leader() (host int, addr string, err error)
	// addrs are what a client in this mode is given while this host leads.
	addrs(mode Mode, leader int) []string
	// end signals the server of a host, and waits until it is gone.
	end(host int, signal syscall.Signal) error
	// restart starts the server of a host again.
	restart(host int) error
	// close ends all processes, and returns what went wrong in them.
	close() error
}

// System is what the clients run against.
type System struct {
	Name  string
	Modes []Mode // those that it serves
	make  func(*network.Network, Paths) (servers, error)
}

// Pair is a client in one of its modes.
type Pair struct {
	Client *Client
	Mode   Mode
}

// Trial is one fault of one system, which many clients go through at once.
type Trial struct {
	Paths  Paths
	System *System
	Fault  Fault
	Pairs  []Pair
	Watch  time.Duration // how long to wait after the fault for all clients to recover
}

// Run does the trial in a network of its own. network.Isolate must have started the process.
func (t Trial) Run() (outcomes map[Pair]*Outcome, err error) {
	for range 3 {
		err = t.System.with(t.Paths, func(s *site) (err error) {
			outcomes, err = t.run(s)
			return err
		})
		if !errors.Is(err, errMoved) {
			break
		}
	}
	return outcomes, err
}

// site is a system that runs.
type site struct {
	servers
	net   *network.Network
	paths Paths
	host  int // that led at the start
}

// with starts the system, calls use, and ends it.
func (sys *System) with(p Paths, use func(*site) error) (err error) {
	s := &site{paths: p}
	if s.paths.Dir, err = os.MkdirTemp(p.Dir, "trial-"); err != nil {
		return err
	}
	if s.net, err = network.New(hosts + 1); err != nil {
		return err
	}
	defer s.net.Close()
	if s.servers, err = sys.make(s.net, s.paths); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	if err := s.start(); err != nil {
		return fmt.Errorf("start %s: %w", sys.Name, err)
	}
	if s.host, _, err = s.leader(); err != nil {
		return err
	}
	return use(s)
}

func (t Trial) run(s *site) (map[Pair]*Outcome, error) {
	drivers := s.startDrivers(t.Pairs)
	outcomes := map[Pair]*Outcome{}
	var writing sync.WaitGroup
	stop := func() {
		for _, d := range drivers {
			d.stop()
		}
		writing.Wait()
	}
	defer stop()
	var writers []*driver
	for _, d := range drivers {
		if d.broken != nil {
			outcomes[d.Pair] = &Outcome{Version: d.version, Broken: d.broken}
			continue
		}
		writers = append(writers, d)
		writing.Go(d.write)
	}
	awaitSteady(writers, time.Now().Add(time.Second), t.Watch)
	if host, _, err := s.leader(); err != nil || host != s.host {
		return nil, errors.Join(errMoved, err)
	}
	fault := time.Now()
	if err := s.inject(t.Fault); err != nil {
		return nil, err
	}
	if t.Fault != Restart {
		if err := proc.Poll(proc.Patience, s.failedOver); err != nil {
			return nil, err
		}
	}
	awaitSteady(writers, time.Now().Add(leastWatch), time.Until(fault.Add(t.Watch)))
	end := time.Now()
	stop()
	for _, d := range writers {
		stored, err := s.stored(d)
		if err != nil {
			return nil, fmt.Errorf("read what %s wrote: %w", d.Client.Name, err)
		}
		outcomes[d.Pair] = d.answers().judge(fault, end, stored)
		outcomes[d.Pair].Version = d.version
	}
	return outcomes, nil
}

// startDrivers starts a few drivers at a time, so that the servers are not starved.
func (s *site) startDrivers(pairs []Pair) (drivers []*driver) {
	var started sync.WaitGroup
	turns := make(chan struct{}, 4)
	for _, pair := range pairs {
		d := &driver{Pair: pair, log: filepath.Join(s.paths.Dir, fmt.Sprintf("%s-%s.log", pair.Client.Name, pair.Mode))}
		args := []string{string(d.Mode), strconv.Itoa(d.Mode.database()), d.prefix()}
		d.cmd = d.Client.driver(s.paths, append(args, s.addrs(d.Mode, s.host)...))
		drivers = append(drivers, d)
		turns <- struct{}{}
		started.Go(func() {
			d.broken = d.start(s.net.Side(hosts))
			<-turns
		})
	}
	started.Wait()
	return drivers
}

// awaitSteady waits until all drivers are steady after since, or the limit is over. The outcomes
// show those that are not.
func awaitSteady(drivers []*driver, since time.Time, limit time.Duration) {
	unsteady := func(d *driver) bool { return !d.answers().steady(since, time.Now()) }
	for end := time.Now().Add(limit); time.Now().Before(end) && slices.ContainsFunc(drivers, unsteady); {
		time.Sleep(100 * time.Millisecond)
	}
}

func (s *site) inject(fault Fault) error {
	switch fault {
	case Kill:
		return s.end(s.host, syscall.SIGKILL)
	case Restart:
		return errors.Join(s.end(s.host, syscall.SIGKILL), s.restart(s.host))
	case Term:
		return s.end(s.host, syscall.SIGTERM)
	}
	var paths []network.Path
	for other := range s.net.Len() {
		if other != s.host && (fault == Partition || other < hosts) {
			paths = append(paths, network.Path{From: s.host, To: other}, network.Path{From: other, To: s.host})
		}
	}
	return s.net.Cut(paths)
}

// failedOver returns nil if another host leads than at the start.
func (s *site) failedOver() error {
	host, _, err := s.leader()
	if err == nil && host == s.host {
		return errors.New("no other server took over")
	}
	return err
}

// stored reads a driver's writes from whichever server leads now.
func (s *site) stored(d *driver) (numbers []string, err error) {
	err = proc.Poll(proc.Patience, func() error {
		_, addr, err := s.leader()
		if err != nil {
			return err
		}
		c := connect(s.net, addr, d.Mode.database())
		defer c.Close()
		numbers, err = c.LRange(context.Background(), d.prefix()+"writes", 0, -1).Result()
		return err
	})
	return numbers, err
}

// connect returns the harness's own client of one server, on the programs' side.
func connect(nw *network.Network, addr string, db int) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: addr, DB: db, MaxRetries: -1, DialerRetries: 1, DialTimeout: time.Second, Protocol: 2, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		Dialer:                   func(ctx context.Context, _, addr string) (net.Conn, error) { return nw.Side(hosts).Dial(ctx, addr) },
	})
}

// address is that of a port on a host. Hosts are counted round and round.
func address(nw *network.Network, host, port int) string {
	return fmt.Sprintf("%s:%d", nw.Side(host%hosts).Host(), port)
}

// addresses are those of a port on all hosts. The leader comes first, which is the worst case for
// a client that tries them in order.
func addresses(nw *network.Network, leader, port int) (all []string) {
	for i := range hosts {
		all = append(all, address(nw, leader+i, port))
	}
	return all
}
