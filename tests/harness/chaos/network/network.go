//go:build linux

// Package network builds a private network that disappears with the process. A host is a network
// namespace linked to a routing hub. A side is two hosts: one for a node and one for its clients.
// Traffic between sides can be silently dropped, refused or impaired, per direction, on both existing
// and new connections. The package does not know what runs on the hosts.
package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
)

// dropPriority orders the hub's drop rules before its routes.
const dropPriority = 100

// Network is a hub and the hosts around it.
type Network struct {
	hub   *namespace
	nl    *netlink.Handle // netlink handle in the hub's namespace
	sides []*Side

	reflector *os.File // the packet socket of Delay, or nil

	mu      sync.Mutex
	dropped map[Path]int // guarded by mu; outstanding cuts per path
	refused map[Path]int // guarded by mu; the same for Refuse and Allow
	shaper  *shaper      // guarded by mu; nil until the first Impair
}

// Path is the traffic from one side to another, by index.
type Path struct{ From, To int }

// New creates a network with the given number of sides. The process must have been started by
// Isolate.
func New(sides int) (*Network, error) {
	hub, err := newNamespace()
	if err != nil {
		return nil, fmt.Errorf("network namespace: %w", err)
	}
	n := &Network{hub: hub, dropped: map[Path]int{}, refused: map[Path]int{}}
	if n.nl, err = hub.netlink(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	if err := hub.do(route); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	for i := range sides {
		if err := n.addSide(i); err != nil {
			return nil, errors.Join(fmt.Errorf("side %d: %w", i, err), n.Close())
		}
	}
	if err := n.awaitLinks(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// awaitLinks waits until every link carries packets. The kernel polls link state once a second and
// drops packets until then.
func (n *Network) awaitLinks() error {
	for _, s := range n.sides {
		for _, host := range []*namespace{s.node, s.client} {
			nl, err := host.netlink()
			if err != nil {
				return err
			}
			err = awaitUp(nl)
			nl.Close()
			if err != nil {
				return err
			}
		}
	}
	return awaitUp(n.nl)
}

// awaitUp waits until all Ethernet links of a namespace are up.
func awaitUp(nl *netlink.Handle) error {
	const timeout, pause = time.Minute, 5 * time.Millisecond
	for end := time.Now().Add(timeout); ; time.Sleep(pause) {
		links, err := nl.LinkList()
		if err != nil {
			return err
		}
		down := ""
		for _, l := range links {
			if a := l.Attrs(); a.Name != "lo" && a.OperState != netlink.OperUp && a.Flags&net.FlagUp != 0 {
				down = a.Name
			}
		}
		if down == "" {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("link %s did not come up within %s", down, timeout)
		}
	}
}

// route enables IP forwarding in this thread's namespace. It disables reverse path filtering,
// because paths may be one-way.
func route() error {
	for _, s := range []struct{ name, value string }{
		{"conf/all/rp_filter", "0"}, {"conf/default/rp_filter", "0"}, {"ip_forward", "1"},
	} {
		if err := os.WriteFile("/proc/sys/net/ipv4/"+s.name, []byte(s.value), 0); err != nil {
			return err
		}
	}
	return nil
}

// Side returns a side by its position, from 0.
func (n *Network) Side(i int) *Side { return n.sides[i] }

// Len returns how many sides there are.
func (n *Network) Len() int { return len(n.sides) }

// Cut silently drops all traffic on paths. Cuts are counted: each needs its own Restore.
func (n *Network) Cut(paths []Path) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range paths {
		if n.dropped[p] == 0 {
			if err := n.nl.RuleAdd(n.rule(p)); err != nil {
				return fmt.Errorf("drop %v: %w", p, err)
			}
		}
		n.dropped[p]++
	}
	return nil
}

// Restore reverts one Cut of the same paths.
func (n *Network) Restore(paths []Path) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range paths {
		switch n.dropped[p] {
		case 0:
			return fmt.Errorf("%v is not cut", p)
		case 1:
			if err := n.nl.RuleDel(n.rule(p)); err != nil {
				return fmt.Errorf("pass %v: %w", p, err)
			}
		}
		n.dropped[p]--
	}
	return nil
}

// RestoreAll reverts every Cut and Refuse.
func (n *Network) RestoreAll() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	var errs []error
	for p, times := range n.dropped {
		if times > 0 {
			errs = append(errs, n.nl.RuleDel(n.rule(p)))
		}
		delete(n.dropped, p)
	}
	for p, times := range n.refused {
		if times > 0 {
			errs = append(errs, n.shadow(p, (*netlink.Handle).RouteDel))
		}
		delete(n.refused, p)
	}
	return errors.Join(errs...)
}

// rule returns the hub's routing rule that drops a path.
func (n *Network) rule(p Path) *netlink.Rule {
	r := netlink.NewRule()
	r.Family, r.Priority, r.Type = netlink.FAMILY_V4, dropPriority, syscall.RTN_BLACKHOLE
	r.Src, r.Dst = n.sides[p.From].subnet(), n.sides[p.To].subnet()
	return r
}

// Close destroys the namespaces and kills every process started in them.
func (n *Network) Close() error {
	for _, s := range n.sides {
		s.node.close()
		s.client.close()
	}
	if n.reflector != nil {
		n.reflector.Close()
	}
	if n.shaper != nil {
		n.shaper.socket.Close()
	}
	if n.nl != nil {
		n.nl.Close()
	}
	n.hub.close()
	return nil
}

// Side is one node's host and the host of the clients next to it. A partition cuts off both
// together.
type Side struct {
	number       int
	node, client *namespace
}

// addSide makes the two hosts of a side: 10.9.N.0/30 is the node's link to the
// hub, 10.9.N.4/30 its clients'.
func (n *Network) addSide(number int) (err error) {
	s := &Side{number: number}
	if s.node, err = newNamespace(); err != nil {
		return err
	}
	n.sides = append(n.sides, s)
	if s.client, err = newNamespace(); err != nil {
		return err
	}
	if err := n.link(s.nodeLink(), s.node, s.address(nodeHost)); err != nil {
		return err
	}
	return n.link(fmt.Sprintf("client%d", number), s.client, s.address(clientHost))
}

// Host numbers within a side's subnet. The hub's end of each link is the next address.
const (
	nodeHost   = 1
	clientHost = 5
)

func (s *Side) address(host byte) net.IP { return net.IPv4(10, 9, byte(s.number+1), host) }

// nodeLink returns the name of the hub's link to the node.
func (s *Side) nodeLink() string { return fmt.Sprintf("node%d", s.number) }

func (s *Side) subnet() *net.IPNet {
	return &net.IPNet{IP: s.address(0).To4(), Mask: net.CIDRMask(24, 32)}
}

// link connects a host to the hub.
func (n *Network) link(name string, host *namespace, addr net.IP) error {
	veth := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: "up", PeerNamespace: netlink.NsFd(int(host.handle))}
	veth.Name = name
	if err := n.nl.LinkAdd(veth); err != nil {
		return fmt.Errorf("veth %s: %w", name, err)
	}
	gateway := net.IPv4(addr.To4()[0], addr.To4()[1], addr.To4()[2], addr.To4()[3]+1)
	if err := configure(n.nl, name, gateway); err != nil {
		return err
	}
	hostNL, err := host.netlink()
	if err != nil {
		return err
	}
	defer hostNL.Close()
	if err := configure(hostNL, "lo", nil); err != nil {
		return err
	}
	if err := configure(hostNL, "up", addr); err != nil {
		return err
	}
	return hostNL.RouteAdd(&netlink.Route{Gw: gateway})
}

// configure gives a link its address, if any, and brings it up.
func configure(nl *netlink.Handle, name string, addr net.IP) error {
	l, err := nl.LinkByName(name)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if addr != nil {
		a := &netlink.Addr{IPNet: &net.IPNet{IP: addr.To4(), Mask: net.CIDRMask(30, 32)}}
		if err := nl.AddrAdd(l, a); err != nil {
			return fmt.Errorf("address of %s: %w", name, err)
		}
	}
	if err := nl.LinkSetUp(l); err != nil {
		return fmt.Errorf("%s up: %w", name, err)
	}
	return nil
}

// Host returns the IP address of the side's node.
func (s *Side) Host() string { return s.address(nodeHost).String() }

// Start starts a process on the node's host. It is killed when the network is
// closed or this process ends.
func (s *Side) Start(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return s.node.do(cmd.Start)
}

// OnHost calls fn on the thread that starts the processes of the node's host.
func (s *Side) OnHost(fn func() error) error { return s.node.do(fn) }

// Dial connects from the clients' host of this side; address is an IP and a port.
func (s *Side) Dial(ctx context.Context, address string) (net.Conn, error) {
	return s.client.dial(ctx, address)
}

// DialLocal connects from the node's own host, which no cut affects.
func (s *Side) DialLocal(ctx context.Context, address string) (net.Conn, error) {
	return s.node.dial(ctx, address)
}

// Listen listens on a port of the node's host.
func (s *Side) Listen(port int) (ln net.Listener, err error) {
	err = s.node.do(func() error {
		ln, err = net.Listen("tcp4", fmt.Sprintf("%s:%d", s.Host(), port))
		return err
	})
	return ln, err
}
