//go:build linux

package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/raftkv/raftkv/tests/internal/delay"
)

// The priorities of the hub's rules that divert packets, and the routing tables that they select.
const (
	impairPriority, impairTable = dropPriority + 1, 101
	delayPriority, delayTable   = dropPriority + 2, 100
)

const packetVnetHdr = 15 // PACKET_VNET_HDR, which keeps a packet's segmentation and checksum offloads

// Delay adds a constant round trip between any two nodes. Clients and impaired paths are not affected. It may be called
// once.
func (n *Network) Delay(roundTrip time.Duration) (err error) {
	if n.reflector, err = n.newDetour("delay", delayTable); err != nil {
		return err
	}
	go delay.Copy(n.reflector, n.reflector, roundTrip/2)
	for from := range n.sides {
		for to := range n.sides {
			if err := n.nl.RuleAdd(n.detourRule(Path{from, to}, delayPriority, delayTable)); err != nil {
				return fmt.Errorf("delay %v: %w", Path{from, to}, err)
			}
		}
	}
	return nil
}

// newDetour returns a socket that receives the packets of a routing table.
//
// Many kernels lack netem, so the hub routes packets into a link whose other end this process reads. The process sends
// each packet back later, and the hub then routes it as usual.
func (n *Network) newDetour(name string, table int) (socket *os.File, err error) {
	detour := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: name + "-end"}
	detour.Name = name
	if err := n.nl.LinkAdd(detour); err != nil {
		return nil, fmt.Errorf("veth %s: %w", name, err)
	}
	// Without ARP, a link addresses frames to itself, so it accepts them when they return.
	if err := errors.Join(n.nl.LinkSetARPOff(detour), configure(n.nl, name, nil), configure(n.nl, detour.PeerName, nil)); err != nil {
		return nil, err
	}
	if err := awaitUp(n.nl); err != nil {
		return nil, err
	}
	all := &net.IPNet{IP: net.IPv4zero.To4(), Mask: net.CIDRMask(0, 32)}
	if err := n.nl.RouteAdd(&netlink.Route{LinkIndex: detour.Attrs().Index, Dst: all, Table: table}); err != nil {
		return nil, fmt.Errorf("route into %s: %w", name, err)
	}
	if err := n.hub.do(func() (err error) {
		socket, err = openPacketSocket(detour.PeerName)
		return err
	}); err != nil {
		return nil, fmt.Errorf("packet socket: %w", err)
	}
	return socket, nil
}

// detourRule returns the hub's rule that selects a routing table for the packets from one node to another.
func (n *Network) detourRule(p Path, priority, table int) *netlink.Rule {
	r := netlink.NewRule()
	r.Family, r.Priority, r.Table = netlink.FAMILY_V4, priority, table
	r.IifName, r.Dst = n.sides[p.From].nodeLink(), &net.IPNet{IP: n.sides[p.To].address(nodeHost).To4(), Mask: net.CIDRMask(32, 32)}
	return r
}

// openPacketSocket returns a socket for the IPv4 frames of a link in this thread's namespace.
func openPacketSocket(name string) (*os.File, error) {
	const bufferSize = 4 << 20
	link, err := net.InterfaceByName(name)
	if err != nil {
		return nil, err
	}
	fd, err := syscall.Socket(syscall.AF_PACKET, syscall.SOCK_RAW|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	ipv4 := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, syscall.ETH_P_IP))
	if err := errors.Join(
		syscall.SetsockoptInt(fd, syscall.SOL_PACKET, packetVnetHdr, 1),
		syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_RCVBUF, bufferSize),
		syscall.Bind(fd, &syscall.SockaddrLinklayer{Protocol: ipv4, Ifindex: link.Index}),
	); err != nil {
		return nil, errors.Join(err, syscall.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}
