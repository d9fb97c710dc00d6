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

const (
	delayPriority = dropPriority + 1 // of the hub's rules that divert packets
	delayTable    = 100              // the routing table that they select
	packetVnetHdr = 15               // PACKET_VNET_HDR, which keeps a packet's segmentation and checksum offloads
)

// Delay adds a constant round trip between any two nodes. Clients are not affected. It may be called once.
//
// Many kernels lack netem, so the hub routes those packets into a link whose other end this process reads. The process
// sends each packet back later, and the hub then routes it as usual.
func (n *Network) Delay(roundTrip time.Duration) error {
	detour := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: "reflector"}
	detour.Name = "detour"
	if err := n.nl.LinkAdd(detour); err != nil {
		return fmt.Errorf("veth %s: %w", detour.Name, err)
	}
	// Without ARP, a link addresses frames to itself, so it accepts them when they return.
	if err := errors.Join(n.nl.LinkSetARPOff(detour), configure(n.nl, detour.Name, nil), configure(n.nl, detour.PeerName, nil)); err != nil {
		return err
	}
	if err := awaitUp(n.nl); err != nil {
		return err
	}
	if err := n.hub.do(func() (err error) {
		n.reflector, err = openPacketSocket(detour.PeerName)
		return err
	}); err != nil {
		return fmt.Errorf("packet socket: %w", err)
	}
	go delay.Copy(n.reflector, n.reflector, roundTrip/2)
	return n.divert(detour)
}

// divert routes the packets between nodes into a link.
func (n *Network) divert(link netlink.Link) error {
	all := &net.IPNet{IP: net.IPv4zero.To4(), Mask: net.CIDRMask(0, 32)}
	if err := n.nl.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: all, Table: delayTable}); err != nil {
		return fmt.Errorf("route into %s: %w", link.Attrs().Name, err)
	}
	for _, from := range n.sides {
		for _, to := range n.sides {
			r := netlink.NewRule()
			r.Family, r.Priority, r.Table = netlink.FAMILY_V4, delayPriority, delayTable
			r.IifName, r.Dst = from.nodeLink(), &net.IPNet{IP: to.address(nodeHost).To4(), Mask: net.CIDRMask(32, 32)}
			if err := n.nl.RuleAdd(r); err != nil {
				return fmt.Errorf("delay %v: %w", Path{from.number, to.number}, err)
			}
		}
	}
	return nil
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
