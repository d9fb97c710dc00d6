package memnet

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// TCP's timers, as Linux runs them with the socket options of a node.
const (
	minRetransmit = 200 * time.Millisecond
	minSYNRetry   = time.Second
	// userTimeout is how long data or keep-alives may stay unacknowledged before a connection is reset.
	userTimeout = 3 * time.Second
)

const (
	packetSize = 1448
	baseDelay  = 100 * time.Microsecond // one way, on a healthy path
)

// An Impairment degrades the packets that one Host sends to another. The zero value changes nothing.
type Impairment struct {
	Cut       bool          // every packet is lost
	DropSYN   bool          // new connections time out, and open ones work
	RejectSYN bool          // new connections are refused, and open ones work
	MaxPacket int           // larger packets are lost; 0 for no limit
	Loss      float64       // the probability that a transmission is lost and must be repeated
	Delay     time.Duration // added to each transmission
	Rate      int           // bytes per second, shared by all connections; 0 for no limit
}

// with returns the effect of both impairments together.
func (a Impairment) with(b Impairment) Impairment {
	limit := func(x, y int) int {
		if x == 0 || y == 0 {
			return x + y
		}
		return min(x, y)
	}
	return Impairment{
		Cut: a.Cut || b.Cut, DropSYN: a.DropSYN || b.DropSYN, RejectSYN: a.RejectSYN || b.RejectSYN,
		MaxPacket: limit(a.MaxPacket, b.MaxPacket), Loss: max(a.Loss, b.Loss), Delay: a.Delay + b.Delay, Rate: limit(a.Rate, b.Rate),
	}
}

// A Fabric is a Network of hosts whose paths can be impaired. It models what an application sees of
// TCP on such paths: ordered delivery, retransmission with backoff, and a reset after userTimeout. It
// has no congestion window. A Fabric belongs to one testing/synctest bubble.
type Fabric struct {
	network Network
	closed  chan struct{}
	pumps   sync.WaitGroup

	mu      sync.Mutex // guards the fields below, and those of Host and path
	resumed sync.Cond  // signaled when a pause ends
	rand    *rand.Rand
	hosts   map[netip.AddrPort]*Host
	paths   map[[2]*Host]*path
	wires   map[*wire]bool
}

// path is one direction between two hosts.
type path struct {
	impairments []*Impairment
	Impairment            // all of them together
	cutSince    time.Time // when Cut was last set
	busyUntil   time.Time // when the packets that wait for Rate will have been sent
}

// NewFabric returns an empty Fabric that draws its packet losses from seed.
func NewFabric(seed uint64) *Fabric {
	f := &Fabric{
		closed: make(chan struct{}), rand: rand.New(rand.NewPCG(seed, 0)),
		hosts: map[netip.AddrPort]*Host{}, paths: map[[2]*Host]*path{}, wires: map[*wire]bool{},
	}
	f.resumed.L = &f.mu
	return f
}

// Impair degrades the path from one host to another until heal is called.
func (f *Fabric) Impair(from, to *Host, i Impairment) (heal func()) {
	f.changePath(from, to, func(p *path) { p.impairments = append(p.impairments, &i) })
	return func() {
		f.changePath(from, to, func(p *path) {
			p.impairments = slices.DeleteFunc(p.impairments, func(other *Impairment) bool { return other == &i })
		})
	}
}

func (f *Fabric) changePath(from, to *Host, change func(*path)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.pathLocked(from, to)
	wasCut := p.Cut
	change(p)
	p.Impairment = Impairment{}
	for _, i := range p.impairments {
		p.Impairment = p.with(*i)
	}
	if p.Cut && !wasCut {
		p.cutSince = time.Now()
		time.AfterFunc(userTimeout, func() { f.expireKeepAlives(from, to) })
	}
}

// expireKeepAlives resets the connections between two hosts if the path has been cut for userTimeout.
func (f *Fabric) expireKeepAlives(from, to *Host) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p := f.pathLocked(from, to); !p.Cut || time.Since(p.cutSince) < userTimeout {
		return
	}
	for w := range f.wires {
		if w.hosts == [2]*Host{from, to} || w.hosts == [2]*Host{to, from} {
			w.reset()
		}
	}
}

func (f *Fabric) pathLocked(from, to *Host) *path {
	key := [2]*Host{from, to}
	if f.paths[key] == nil {
		f.paths[key] = new(path)
	}
	return f.paths[key]
}

// Close resets all connections and waits for the Fabric's goroutines.
func (f *Fabric) Close() {
	f.mu.Lock()
	close(f.closed)
	for _, h := range f.hosts {
		h.pauses = 0
	}
	for w := range f.wires {
		w.reset()
	}
	f.resumed.Broadcast()
	f.mu.Unlock()
	f.pumps.Wait()
}

// sleep waits for d, and reports false if ctx is done or the Fabric is closed first. A sleep of
// baseDelay is not interrupted.
func (f *Fabric) sleep(ctx context.Context, d time.Duration) bool {
	if d == baseDelay { // the usual case, in which a timer and a select would cost most
		time.Sleep(d)
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
	case <-f.closed:
	}
	return false
}

// A Host is a machine with one address, on which one process at a time runs.
type Host struct {
	fabric *Fabric
	addr   netip.AddrPort

	listener *listener // nil while no process runs
	pauses   int
}

// NewHost adds a host.
func (f *Fabric) NewHost() *Host {
	h := &Host{fabric: f, addr: f.network.freeAddr()}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hosts[h.addr] = h
	return h
}

// Addr returns the address at which the host's process must listen.
func (h *Host) Addr() string { return h.addr.String() }

// Listen is like net.Listen. It marks the start of the host's process.
func (h *Host) Listen(proto, addr string) (net.Listener, error) {
	l, err := h.fabric.network.Listen(proto, addr)
	if err != nil {
		return nil, err
	}
	h.fabric.mu.Lock()
	defer h.fabric.mu.Unlock()
	h.listener = l.(*listener)
	return l, nil
}

// Kill closes the sockets of the host's process, as the kernel does when it exits. Dial fails until the
// next Listen.
func (h *Host) Kill() {
	f := h.fabric
	f.mu.Lock()
	defer f.mu.Unlock()
	if h.listener != nil {
		h.listener.Close()
		h.listener = nil
	}
	for w := range f.wires {
		if side := slices.Index(w.hosts[:], h); side >= 0 {
			w.ends[side].Close()
		}
	}
}

// Pause holds back all data to and from the host until resume is called. Unlike after a cut, its
// connections stay open, and it accepts new ones.
func (h *Host) Pause() (resume func()) {
	change := func(by int) {
		h.fabric.mu.Lock()
		defer h.fabric.mu.Unlock()
		h.pauses += by
		h.fabric.resumed.Broadcast()
	}
	change(1)
	return func() { change(-1) }
}

// Dial is like net.Dialer's DialContext.
func (h *Host) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	at, err := parse(addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	f := h.fabric
	for retry := minSYNRetry; ; retry *= 2 {
		roundTrip, answered := h.sendSYN(at)
		if !answered {
			roundTrip = retry
		}
		if !f.sleep(ctx, roundTrip) {
			return nil, opError("dial", at, os.ErrDeadlineExceeded)
		}
		if answered {
			return h.connect(at)
		}
	}
}

// sendSYN reports whether a request for a connection gets an answer, and after how long.
func (h *Host) sendSYN(at netip.AddrPort) (roundTrip time.Duration, answered bool) {
	f := h.fabric
	f.mu.Lock()
	defer f.mu.Unlock()
	out, back := f.pathLocked(h, f.hosts[at]), f.pathLocked(f.hosts[at], h)
	lost := out.Cut || back.Cut || out.DropSYN || f.rand.Float64() < out.Loss+back.Loss
	return 2*baseDelay + out.Delay + back.Delay, !lost
}

func (h *Host) connect(at netip.AddrPort) (net.Conn, error) {
	f := h.fabric
	f.mu.Lock()
	defer f.mu.Unlock()
	if h.listener == nil {
		return nil, opError("dial", at, net.ErrClosed)
	}
	to := f.hosts[at]
	if to == nil || to.listener == nil || f.pathLocked(h, to).RejectSYN {
		return nil, opError("dial", at, os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	w := newWire(h, to)
	if !to.listener.enqueue(w.ends[1]) {
		return nil, opError("dial", at, os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	f.wires[w] = true
	f.pumps.Go(w.run)
	return w.ends[0], nil
}
