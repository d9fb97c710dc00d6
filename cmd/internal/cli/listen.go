package cli

import (
	"errors"
	"fmt"
	"net"
	"syscall"
)

func listen(flag, addr string) (*net.TCPListener, error) {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, explainListen(flag, addr, err)
	}
	return ln.(*net.TCPListener), nil
}

// explainListen turns a listen error into a message that suggests a fix. flag names the setting for
// addr.
func explainListen(flag, addr string, err error) error {
	var dns *net.DNSError
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s is already in use: stop the process that is using it, or choose another port with %s HOST:PORT", addr, flag)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%s is not an address of this machine: choose a local address with %s HOST:PORT", addr, flag)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("cannot listen on %s: permission denied; choose a port above 1023 with %s HOST:PORT", addr, flag)
	case errors.As(err, &dns):
		return fmt.Errorf("cannot resolve the host in %s: check %s", addr, flag)
	}
	return fmt.Errorf("cannot listen on %s: %w (choose another address with %s)", addr, err, flag)
}

// advertisedAddr returns advertise, with port 0 replaced by the port that ln is bound to.
func advertisedAddr(advertise string, ln net.Listener) string {
	host, port, err := net.SplitHostPort(advertise)
	if err != nil || port != "0" {
		return advertise
	}
	_, chosen, err := net.SplitHostPort(ln.Addr().String())
	if err != nil {
		return advertise
	}
	return net.JoinHostPort(host, chosen)
}
