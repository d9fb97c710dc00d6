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

	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Fault is what happens to the leader.
type Fault string

// The faults.
const (
	Kill      Fault = "kill"      // kill -9, without restart
	Restart   Fault = "restart"   // kill -9, with immediate restart
	Term      Fault = "term"      // SIGTERM, without restart
	Transfer  Fault = "transfer"  // an operator moves leadership, and the server keeps running
	Partition Fault = "partition" // all packets to and from its host are dropped
	Split     Fault = "split"     // only packets from other servers are dropped; clients still reach it
)

// Faults lists the faults.
var Faults = []Fault{Kill, Restart, Term, Transfer, Partition, Split}

// Each server has its own side of the network, and the drivers use the next side.
const hosts = 3

// minWatch is how long a trial continues after a new leader is elected, even if no client appears
// affected.
const minWatch = 3 * time.Second

// errMoved indicates that the leader changed before the fault, as can happen on a busy machine.
var errMoved = errors.New("the leader changed before the fault")

// servers is the set of servers of one system.
type servers interface {
	// start starts the servers and waits until they can survive a fault.
	start() error
	// leader returns the host of the server that takes the drivers' writes, and its address.
	leader() (host int, addr string, err error)
	// addrs returns the addresses to give a client in mode, given the leader's host.
	addrs(mode Mode, leader int) []string
	// stop signals a host's server and waits for it to exit.
	stop(host int, signal syscall.Signal) error
	// restart starts the server of a host again.
	restart(host int) error
	// transfer asks for another server to take over from the leader on host.
	transfer(host int) error
	// settled returns nil if all servers follow one leader and can survive a fault.
	settled() error
	// close stops all processes and returns their failures.
	close() error
}

// System is what the clients run against.
type System struct {
	Name  string
	Modes []Mode // supported modes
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
	Delay  time.Duration // how much longer the clients write before the fault
}

// Run does the trial in a private network. network.Isolate must have started the process.
func (t Trial) Run() (outcomes map[Pair]*Outcome, err error) {
	for range 3 {
		err = t.System.with(t.Paths, func(s *deployment) (err error) {
			outcomes, err = t.run(s)
			return err
		})
		if !errors.Is(err, errMoved) {
			break
		}
	}
	return outcomes, err
}

// Repeat runs the trial several times, and returns each client's median outcome. Many libraries poll the topology, so
// their pause depends on when in the polling period the fault occurs. The rounds therefore spread their faults evenly
// over the longest usual period.
func (t Trial) Repeat(rounds int) (map[Pair]*Outcome, error) {
	const period = 5 * time.Second
	all := map[Pair][]*Outcome{}
	for round := range rounds {
		t.Delay = period * time.Duration(round) / time.Duration(rounds)
		outcomes, err := t.Run()
		if err != nil {
			return nil, err
		}
		for pair, o := range outcomes {
			all[pair] = append(all[pair], o)
		}
	}
	medians := map[Pair]*Outcome{}
	for pair, outcomes := range all {
		medians[pair] = median(outcomes)
	}
	return medians, nil
}

// deployment is a running system.
type deployment struct {
	servers
	net   *network.Network
	paths Paths
	host  int // host of the leader before the fault
}

// with starts the system, calls use, and stops the system.
func (sys *System) with(p Paths, use func(*deployment) error) (err error) {
	s := &deployment{paths: p}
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

func (t Trial) run(s *deployment) (map[Pair]*Outcome, error) {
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
	awaitSteady(writers, time.Now().Add(time.Second+t.Delay), t.Watch+t.Delay)
	if host, _, err := s.leader(); err != nil || host != s.host {
		return nil, errors.Join(errMoved, err)
	}
	fault := time.Now()
	if err := s.inject(t.Fault); err != nil {
		return nil, err
	}
	if t.Fault != Restart {
		if err := proc.Poll(proc.Timeout, s.failedOver); err != nil {
			return nil, err
		}
	}
	end := awaitSteady(writers, time.Now().Add(minWatch), time.Until(fault.Add(t.Watch)))
	stop()
	for _, d := range writers {
		stored, err := s.stored(d)
		if err != nil {
			return nil, fmt.Errorf("read what %s wrote: %w", d.Client.Name, err)
		}
		outcomes[d.Pair] = d.answers().outcome(fault, end, stored)
		outcomes[d.Pair].Version = d.version
	}
	return outcomes, nil
}

// startDrivers starts a few drivers at a time, so that the servers are not starved.
func (s *deployment) startDrivers(pairs []Pair) (drivers []*driver) {
	var started sync.WaitGroup
	turns := make(chan struct{}, 4)
	for _, pair := range pairs {
		d := &driver{Pair: pair, tag: trialTag, log: filepath.Join(s.paths.Dir, fmt.Sprintf("%s-%s.log", pair.Client.Name, pair.Mode))}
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

// awaitSteady waits up to limit for all drivers to be steady after since, and returns the time of its last
// check. The outcomes show any driver that is not steady.
func awaitSteady(drivers []*driver, since time.Time, limit time.Duration) time.Time {
	now := time.Now()
	unsteady := func(d *driver) bool { return !d.answers().steady(since, now) }
	for end := now.Add(limit); now.Before(end) && slices.ContainsFunc(drivers, unsteady); now = time.Now() {
		time.Sleep(100 * time.Millisecond)
	}
	return now
}

func (s *deployment) inject(fault Fault) error {
	switch fault {
	case Kill:
		return s.stop(s.host, syscall.SIGKILL)
	case Restart:
		return errors.Join(s.stop(s.host, syscall.SIGKILL), s.restart(s.host))
	case Term:
		return s.stop(s.host, syscall.SIGTERM)
	case Transfer:
		return s.transfer(s.host)
	}
	var paths []network.Path
	for other := range s.net.Len() {
		if other != s.host && (fault == Partition || other < hosts) {
			paths = append(paths, network.Path{From: s.host, To: other}, network.Path{From: other, To: s.host})
		}
	}
	return s.net.Cut(paths)
}

// failedOver returns nil if leadership has moved to another host.
func (s *deployment) failedOver() error {
	host, _, err := s.leader()
	if err == nil && host == s.host {
		return errors.New("no other server took over")
	}
	return err
}

// stored reads a driver's writes from whichever server leads now.
func (s *deployment) stored(d *driver) (numbers []string, err error) {
	err = proc.Poll(proc.Timeout, func() error {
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

// connect returns a client for the harness itself, dialing from the drivers' side, which is the last.
func connect(nw *network.Network, addr string, db int) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: addr, DB: db, MaxRetries: -1, DialerRetries: 1, DialTimeout: time.Second, Protocol: 2, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return nw.Side(nw.Len()-1).Dial(ctx, addr)
		},
	})
}

// address returns the address of a port on a host. Host numbers wrap around.
func address(nw *network.Network, host, port int) string {
	return fmt.Sprintf("%s:%d", nw.Side(host%hosts).Host(), port)
}

// addresses returns the address of a port on every host. The leader comes first, which is the worst
// case for a client that tries them in order.
func addresses(nw *network.Network, leader, port int) (all []string) {
	for i := range hosts {
		all = append(all, address(nw, leader+i, port))
	}
	return all
}
