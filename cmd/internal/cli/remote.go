package cli

import (
	"context"
	"log/slog"
	"os/signal"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server/certs"
)

// nodeAddress parses --node and adds its credentials.
func nodeAddress(r config.Remote, env environment) (client.Address, error) {
	a, err := client.Parse(r.Node)
	if err != nil {
		return a, config.Usagef("--node: %v", err)
	}
	if a.DB > 0 {
		return a, config.Usagef("--node: the URL must not select a database")
	}
	return withCredentials(a, r.ClientTLS, "REDISCLI_AUTH", env)
}

// withCredentials adds the TLS files to a and, if a has no password, takes it from the given
// environment variable.
func withCredentials(a client.Address, files config.ClientTLS, variable string, env environment) (_ client.Address, err error) {
	for _, v := range env.environ {
		if password, is := strings.CutPrefix(v, variable+"="); is && a.Password == "" {
			a.Password = password
		}
	}
	if (files.Cert == "") != (files.Key == "") {
		return a, config.Usagef("a client certificate and its key must be given together")
	}
	if files != (config.ClientTLS{}) {
		log := slog.New(slog.NewTextHandler(env.stderr, nil))
		a.TLS, err = certs.ClientConfig(certs.Files{Cert: files.Cert, Key: files.Key, CA: files.CACert}, log)
	}
	return a, err
}

// signalContext returns a context that is canceled by SIGINT or SIGTERM.
func signalContext() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
}
