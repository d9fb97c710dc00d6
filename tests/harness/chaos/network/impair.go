//go:build linux

package network

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// An Impairment is what happens to the packets from one node to another. Clients are not affected.
type Impairment struct {
	NoConnect bool    // drop the requests for new connections
	MTU       int     // drop larger packets without an ICMP error; 0 for no limit
	Loss      float64 // the share of the packets to drop
	Delay     time.Duration
	Rate      int  // bytes per second; 0 for no limit
	Hold      bool // keep the packets, and deliver them when the impairment is healed
}

const (
	// maxQueueTime and maxQueued bound the packets that wait on a slow path. Further packets are dropped.
	// maxQueued exceeds the packets of a full TCP window, so that a delay alone loses none.
	maxQueueTime = 250 * time.Millisecond
	maxQueued    = 16384
	// ipOffset is the size of the virtio and Ethernet headers of a frame.
	ipOffset = 10 + 14
)

// Impair applies an impairment to paths until heal is called. The impairments of a path add up.
func (n *Network) Impair(paths []Path, im Impairment) (heal func() error, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.shaper == nil {
		socket, err := n.newDetour("impair", impairTable)
		if err != nil {
			return nil, err
		}
		n.shaper = &shaper{socket: socket, paths: map[Path]*impairedPath{}}
		go n.shaper.run()
	}
	for _, p := range paths {
		if first := n.shaper.add(p, &im); first {
			if err := n.nl.RuleAdd(n.detourRule(p, impairPriority, impairTable)); err != nil {
				return nil, fmt.Errorf("impair %v: %w", p, err)
			}
		}
	}
	return func() (err error) {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, p := range paths {
			if last := n.shaper.remove(p, &im); last {
				err = errors.Join(err, n.nl.RuleDel(n.detourRule(p, impairPriority, impairTable)))
			}
		}
		return err
	}, nil
}

// shaper reads the frames of impaired paths, and sends back those that survive.
type shaper struct {
	socket *os.File

	mu    sync.Mutex
	paths map[Path]*impairedPath // guarded by mu, like the fields of its values; never shrinks
}

type impairedPath struct {
	impairments []*Impairment
	idleAt      time.Time // when the rate allows the next packet
	queue       chan queuedFrame
	held        []queuedFrame // oldest first
}

type queuedFrame struct {
	data []byte
	due  time.Time
}

func (s *shaper) add(p Path, im *Impairment) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	path := s.paths[p]
	if path == nil {
		path = &impairedPath{queue: make(chan queuedFrame, maxQueued)}
		s.paths[p] = path
		go func() {
			for f := range path.queue {
				time.Sleep(time.Until(f.due))
				_, _ = s.socket.Write(f.data) // an error is a lost packet
			}
		}()
	}
	path.impairments = append(path.impairments, im)
	return len(path.impairments) == 1
}

func (s *shaper) remove(p Path, im *Impairment) (last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	path := s.paths[p]
	path.impairments = slices.DeleteFunc(path.impairments, func(other *Impairment) bool { return other == im })
	if !path.holds() {
		for _, f := range path.held {
			path.enqueue(f)
		}
		path.held = nil
	}
	return len(path.impairments) == 0
}

// run returns when the socket is closed.
func (s *shaper) run() {
	buf := make([]byte, 128<<10)
	for size, err := s.socket.Read(buf); err == nil; size, err = s.socket.Read(buf) {
		s.forward(buf[:size])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, path := range s.paths {
		close(path.queue)
		path.held = nil
	}
}

func (s *shaper) forward(frame []byte) {
	const sourceSubnet, targetSubnet = 14, 18 // offsets of the addresses' third bytes; see Side.address
	packet := frame[ipOffset:]
	s.mu.Lock()
	defer s.mu.Unlock()
	path := s.paths[Path{From: int(packet[sourceSubnet]) - 1, To: int(packet[targetSubnet]) - 1}]
	switch due, passes := path.schedule(packet); {
	case !passes:
	case !path.holds():
		path.enqueue(queuedFrame{bytes.Clone(frame), due})
	case len(path.held) < maxQueued:
		path.held = append(path.held, queuedFrame{bytes.Clone(frame), due})
	}
}

func (p *impairedPath) holds() bool {
	return slices.ContainsFunc(p.impairments, func(im *Impairment) bool { return im.Hold })
}

func (p *impairedPath) enqueue(f queuedFrame) {
	select {
	case p.queue <- f:
	default:
	}
}

// schedule returns when an IP packet arrives. A packet may hold several full TCP segments, which share its fate.
func (p *impairedPath) schedule(packet []byte) (due time.Time, passes bool) {
	var delay, sending time.Duration
	for _, im := range p.impairments {
		if im.NoConnect && opensConnection(packet) || im.MTU > 0 && len(packet) > im.MTU || rand.Float64() < im.Loss {
			return due, false
		}
		if delay += im.Delay; im.Rate > 0 {
			sending = max(sending, time.Duration(len(packet))*time.Second/time.Duration(im.Rate))
		}
	}
	queued := max(0, time.Until(p.idleAt))
	if queued > maxQueueTime {
		return due, false
	}
	p.idleAt = time.Now().Add(queued + sending)
	return p.idleAt.Add(delay), true
}

// opensConnection reports whether an IP packet is a TCP SYN without ACK.
func opensConnection(packet []byte) bool {
	const protocol, flags, syn, ack = 9, 13, 0x02, 0x10
	headerSize := int(packet[0]&0xf) * 4
	return packet[protocol] == syscall.IPPROTO_TCP && packet[headerSize+flags]&(syn|ack) == syn
}
