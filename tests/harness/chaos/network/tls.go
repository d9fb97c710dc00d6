//go:build linux

package network

import (
	"context"
	"crypto/tls"
	"net"
)

// A Dialer is Side.Dial or Side.DialLocal.
type Dialer = func(ctx context.Context, address string) (net.Conn, error)

// Secure returns a Dialer that completes a TLS handshake, or dial itself if config is nil.
func Secure(dial Dialer, config *tls.Config) Dialer {
	if config == nil {
		return dial
	}
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		named := config.Clone()
		named.ServerName, _, _ = net.SplitHostPort(address) // dial has accepted it
		secure := tls.Client(conn, named)
		if err := secure.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, err
		}
		return secure, nil
	}
}
