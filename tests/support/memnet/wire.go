package memnet

import (
	"context"
	"sync"
	"time"
)

// wire is a connection of a Fabric. A goroutine for each direction moves the bytes from the send
// buffer of one end to the receive buffer of the other.
type wire struct {
	fabric *Fabric
	hosts  [2]*Host // the dialer and the listener
	ends   [2]*conn

	ctx    context.Context // canceled by reset
	cancel context.CancelFunc
}

func newWire(from, to *Host) *wire {
	w := &wire{fabric: from.fabric, hosts: [2]*Host{from, to}}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.ends[0] = &conn{in: newPipe(), out: newPipe(), local: from.addr, remote: to.addr}
	w.ends[1] = &conn{in: newPipe(), out: newPipe(), local: to.addr, remote: from.addr}
	return w
}

func (w *wire) run() {
	var back sync.WaitGroup
	back.Go(func() { w.pump(1, 0) })
	w.pump(0, 1)
	back.Wait()
	w.cancel()
	w.fabric.mu.Lock()
	defer w.fabric.mu.Unlock()
	delete(w.fabric.wires, w)
}

// reset makes reads and writes fail at both ends.
func (w *wire) reset() {
	w.cancel()
	for _, c := range w.ends {
		c.in.close(&c.in.writer)
		c.out.close(&c.out.reader)
	}
}

// pump carries one direction until its sender closes the connection. It sends all buffered bytes as one
// flight, so bytes that are written meanwhile wait for up to one more Delay.
func (w *wire) pump(from, to int) {
	src, dst := w.ends[from].out, w.ends[to].in
	var flight []byte
	var open bool
	for {
		flight, open = src.drain(flight[:0])
		if !w.transmit(from, to, len(flight)) {
			w.reset()
			return
		}
		if !open {
			dst.close(&dst.writer)
			return
		}
		if !w.deliver(from, to, flight) { // the receiver has closed its end, and answers with a reset
			src.close(&src.reader)
			return
		}
	}
}

// transmit waits until a flight of size bytes has crossed the path. It reports false if the connection
// times out or is reset first.
func (w *wire) transmit(from, to, size int) bool {
	f := w.fabric
	giveUp := time.Now().Add(userTimeout)
	for retransmit := minRetransmit; ; retransmit *= 2 {
		f.mu.Lock()
		for w.hosts[from].pauses > 0 || w.hosts[to].pauses > 0 {
			f.resumed.Wait()
			giveUp = time.Now().Add(userTimeout)
		}
		p := f.pathLocked(w.hosts[from], w.hosts[to])
		lost := p.Cut || p.MaxPacket > 0 && min(size, packetSize) > p.MaxPacket || f.rand.Float64() < p.Loss
		delay := baseDelay + p.Delay
		f.mu.Unlock()
		if !lost {
			return f.sleep(w.ctx, delay)
		}
		if !f.sleep(w.ctx, min(retransmit, time.Until(giveUp))) || !time.Now().Before(giveUp) {
			return false
		}
	}
}

// deliver passes a flight to the receiver at the path's rate, and reports whether the receiver took it.
func (w *wire) deliver(from, to int, flight []byte) bool {
	for len(flight) > 0 {
		size, wait := w.reserve(from, to, len(flight))
		if wait > 0 && !w.fabric.sleep(w.ctx, wait) {
			return false
		}
		if _, err := w.ends[to].in.write(flight[:size]); err != nil {
			return false
		}
		flight = flight[size:]
	}
	return true
}

// reserve queues a part of a flight behind those of the path's other connections. It returns the size of
// that part, and how long it takes to arrive.
func (w *wire) reserve(from, to, size int) (int, time.Duration) {
	w.fabric.mu.Lock()
	defer w.fabric.mu.Unlock()
	p := w.fabric.pathLocked(w.hosts[from], w.hosts[to])
	if p.Rate == 0 {
		return size, 0
	}
	size = min(size, max(packetSize, p.Rate/50))
	wait := max(time.Until(p.busyUntil), 0) + time.Duration(size)*time.Second/time.Duration(p.Rate)
	p.busyUntil = time.Now().Add(wait)
	return size, wait
}
