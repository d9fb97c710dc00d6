package config

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
)

// TestMain disables DNS, so that unknown names fail at once on any network.
func TestMain(m *testing.M) {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no DNS in tests")
	}}
	os.Exit(m.Run())
}
