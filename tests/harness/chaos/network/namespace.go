//go:build linux

package network

import (
	"context"
	"net"
	"runtime"
	"sync"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// namespace is a network namespace with a thread pinned inside it. Processes started by the thread
// inherit the namespace. Pdeathsig fires when the starting thread exits, so the thread must live as
// long as the namespace is in use.
type namespace struct {
	work chan func()
	once sync.Once // guards close

	mu     sync.RWMutex
	handle netns.NsHandle // guarded by mu, because a dial may race with close
}

func newNamespace() (*namespace, error) {
	s := &namespace{work: make(chan func())}
	made := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with this goroutine
		handle, err := netns.New()
		s.handle = handle
		made <- err
		if err != nil {
			return
		}
		for fn := range s.work {
			fn()
		}
	}()
	return s, <-made
}

// do runs fn in the namespace. Calls are serialized.
func (s *namespace) do(fn func() error) error {
	done := make(chan error)
	s.work <- func() { done <- fn() }
	return <-done
}

// netlink returns a handle of the namespace's links, addresses, routes and rules.
func (s *namespace) netlink() (*netlink.Handle, error) { return netlink.NewHandleAt(s.handle) }

// dial connects from inside the namespace. A socket belongs to the namespace of the thread that
// created it. dial bypasses do, because an unresponsive address would block other callers.
func (s *namespace) dial(ctx context.Context, address string) (net.Conn, error) {
	if _, err := net.ResolveTCPAddr("tcp4", address); err != nil {
		return nil, err // name resolution would run on other threads
	}
	runtime.LockOSThread()
	home, err := netns.Get()
	if err != nil {
		runtime.UnlockOSThread()
		return nil, err
	}
	defer home.Close()
	if err := s.enter(); err != nil {
		runtime.UnlockOSThread()
		return nil, err
	}
	var d net.Dialer
	conn, dialErr := d.DialContext(ctx, "tcp4", address)
	if err := netns.Set(home); err != nil {
		// Leave the thread locked, so it exits with this goroutine instead of being reused.
		if conn != nil {
			conn.Close()
		}
		return nil, err
	}
	runtime.UnlockOSThread()
	return conn, dialErr
}

// enter moves this thread into the namespace.
func (s *namespace) enter() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if !s.handle.IsOpen() {
		return net.ErrClosed
	}
	return netns.Set(s.handle)
}

// close stops the thread. The kernel frees the namespace once it is unused.
func (s *namespace) close() {
	if s == nil {
		return
	}
	s.once.Do(func() {
		close(s.work)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.handle.Close()
	})
}
