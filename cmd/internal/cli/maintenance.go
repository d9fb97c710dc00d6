package cli

import (
	"fmt"
	"log/slog"
	"os/signal"
	"syscall"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/cmd/internal/service"
	"github.com/raftkv/raftkv/server/certs"
	"github.com/raftkv/raftkv/server/httpapi"
)

// serveMaintenance answers health checks until a signal arrives. It keeps a container running for the tools that need
// a stopped node, so it opens neither the data directory nor the Raft and Redis ports.
func serveMaintenance(cfg *config.Config, log *slog.Logger, parent *service.Parent) error {
	if parent != nil || cfg.Redis.NoHTTP {
		return config.Usagef("--maintenance needs a process in the foreground, with an HTTP port")
	}
	ctx, stop := signalContext()
	defer stop()
	signal.Ignore(syscall.SIGHUP)
	p := &process{cfg: cfg, log: log}
	if err := p.certs.open(cfg, log); err != nil {
		return err
	}
	ln, err := p.listenClients("--http-addr", cfg.HTTPAddr, certs.HTTPRejections)
	if err != nil {
		return err
	}
	server, failed := httpapi.NewMaintenanceServer(), make(chan error, 1)
	defer server.Close()
	go func() { failed <- server.Serve(ln) }()
	log.Warn("in maintenance: the node stays stopped until it is restarted without its ID in --maintenance", "data-dir", cfg.DataDir, "http", ln.Addr().String())
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return fmt.Errorf("HTTP listener: %w", err)
	}
}
