//go:build linux

package network

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/vishvananda/netlink"
)

// Refuse rejects traffic from one side's node to another's, like a firewall. New connections fail
// with "connection refused", and existing connections are reset on the next send. The reverse
// direction still works. Refusals are counted: each needs its own Allow.
func (n *Network) Refuse(paths []Path) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range paths {
		if n.refused[p] == 0 {
			if err := n.shadow(p, (*netlink.Handle).RouteAdd); err != nil {
				return fmt.Errorf("refuse %v: %w", p, err)
			}
		}
		n.refused[p]++
	}
	return nil
}

// Allow reverts one Refuse of the same paths.
func (n *Network) Allow(paths []Path) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range paths {
		switch n.refused[p] {
		case 0:
			return fmt.Errorf("%v is not refused", p)
		case 1:
			if err := n.shadow(p, (*netlink.Handle).RouteDel); err != nil {
				return fmt.Errorf("allow %v: %w", p, err)
			}
		}
		n.refused[p]--
	}
	return nil
}

// shadow adds or removes the route that makes a node's host treat another node's address as local.
// Packets sent there find no listener, so the kernel resets them. The host must still accept
// packets from that address.
func (n *Network) shadow(p Path, change func(*netlink.Handle, *netlink.Route) error) error {
	host := n.sides[p.From].node
	nl, err := host.netlink()
	if err != nil {
		return err
	}
	defer nl.Close()
	lo, err := nl.LinkByName("lo")
	if err != nil {
		return err
	}
	to := n.sides[p.To].subnet()
	to.IP = n.sides[p.To].address(nodeHost).To4()
	to.Mask[3] = 0xff
	return errors.Join(
		host.do(func() error { return os.WriteFile("/proc/sys/net/ipv4/conf/all/accept_local", []byte("1"), 0) }),
		change(nl, &netlink.Route{Dst: to, LinkIndex: lo.Attrs().Index, Type: syscall.RTN_LOCAL, Table: syscall.RT_TABLE_LOCAL, Scope: netlink.SCOPE_HOST}),
	)
}
