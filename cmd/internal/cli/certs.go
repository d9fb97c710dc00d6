package cli

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"

	"github.com/raftkv/raftkv/cluster"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server/certs"
	"github.com/raftkv/raftkv/server/commands"
)

func runCerts(args []string, env environment) error {
	cfg, done, err := config.ParseCerts(args, env.stdout)
	if err != nil || done {
		return err
	}
	var paths []string
	switch o := (certs.GenerateOptions{Dir: cfg.Dir, Nodes: cfg.NodeIDs, Hosts: cfg.Hosts, Clients: cfg.Clients, Days: cfg.Days}); {
	case cfg.Renew:
		paths, err = certs.Renew(o)
	case cfg.RotateCA:
		paths, err = certs.RotateCA(cfg.Dir)
	case cfg.RetireCA:
		paths, err = certs.RetireCA(cfg.Dir)
	default:
		paths, err = certs.Generate(o)
	}
	if err != nil {
		return err
	}
	_, err = io.WriteString(env.stdout, strings.Join(paths, "\n")+"\n")
	return err
}

// certStores holds a node's TLS certificates.
type certStores struct {
	clients *certs.Store // client ports; nil for plaintext
	nodes   *certs.Store // Raft port; nil for plaintext; may equal clients
}

// open loads the configured certificates.
func (s *certStores) open(cfg *config.Config, log *slog.Logger) (err error) {
	forClients, withTLS := cfg.ClientFiles()
	forNodes, raftWithTLS := cfg.RaftFiles()
	if withTLS {
		if s.clients, err = certs.Open(certs.Files(forClients), certs.Auth(cfg.TLSAuthClients), log); err != nil {
			return fmt.Errorf("TLS: %w", err)
		}
		if err := s.restrict(cfg); err != nil {
			return err
		}
	}
	switch {
	case !raftWithTLS:
		return nil
	case withTLS && forNodes == forClients:
		s.nodes = s.clients
	default:
		if s.nodes, err = certs.Open(certs.Files(forNodes), certs.AuthNo, log); err != nil {
			return fmt.Errorf("TLS between nodes: %w", err)
		}
	}
	if err := s.nodes.CheckNode(cfg.NodeID); err != nil {
		return fmt.Errorf("TLS between nodes: %w", err)
	}
	return nil
}

// restrict applies tls-protocols and tls-ciphers to the client ports.
func (s *certStores) restrict(cfg *config.Config) error {
	var p certs.Policy
	if err := p.SetProtocols(cfg.Redis.Translated["tls-protocols"]); err != nil {
		return cfg.Invalid("tls-protocols", err)
	}
	if err := p.SetCiphers(cfg.Redis.Translated["tls-ciphers"]); err != nil {
		return cfg.Invalid("tls-ciphers", err)
	}
	s.clients.Restrict(p)
	return nil
}

// raftTLS returns the TLS configuration of the Raft port, or nil for plaintext.
func (s *certStores) raftTLS() *transport.TLS {
	if s.nodes == nil {
		return nil
	}
	return &transport.TLS{Accept: s.nodes.AcceptNode, Dial: s.nodes.DialNode, NodeOf: certs.NodeOf}
}

// verifyWithPeers makes the node test each rotated certificate against its peers before using it,
// until ctx is canceled.
func (s *certStores) verifyWithPeers(ctx context.Context, node *cluster.Node, advertised string) {
	if s.nodes == nil {
		return
	}
	host, _, _ := net.SplitHostPort(advertised) // validated by package config
	s.nodes.VerifyWith(certs.Peers{Host: host, Probe: node.ProbeMembers})
	go s.nodes.Watch(ctx)
}

// recoveryTLS returns the TLS configuration that raftkv recover uses to contact the other members,
// or nil for plaintext.
func recoveryTLS(cfg *config.Recover) (*transport.TLS, error) {
	files, ok := cfg.RaftFiles()
	if !ok {
		return nil, nil
	}
	store, err := certs.Open(certs.Files(files), certs.AuthNo, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, fmt.Errorf("TLS between nodes: %w", err)
	}
	return (&certStores{nodes: store}).raftTLS(), nil
}

// configSettings returns the TLS settings reported by CONFIG GET.
func (s *certStores) configSettings(cfg *config.Config) *commands.TLSSettings {
	if s.clients == nil {
		return nil
	}
	return &commands.TLSSettings{CertFile: cfg.TLSCertFile, KeyFile: cfg.TLSKeyFile, CACertFile: cfg.TLSCACertFile, AuthClients: cfg.TLSAuthClients}
}

// listenClients opens a client port, with TLS if configured. flag names the setting in error
// messages.
func (p *process) listenClients(flag, addr string, words certs.Rejections) (net.Listener, error) {
	ln, err := listen(flag, addr)
	if err != nil {
		return nil, err
	}
	var secure *tls.Config
	if p.certs.clients != nil {
		secure = p.certs.clients.Clients()
	}
	return certs.NewPort(ln, secure, words, p.log), nil
}

// reloadCertsOnSIGHUP reloads the certificates on every SIGHUP until done is closed. If a reload
// fails, the old certificates stay in use.
func (p *process) reloadCertsOnSIGHUP(hangups <-chan os.Signal, done <-chan struct{}) {
	for {
		select {
		case <-hangups:
		case <-done:
			return
		}
		stores := map[*certs.Store]bool{p.certs.clients: true, p.certs.nodes: true}
		delete(stores, nil)
		if len(stores) == 0 {
			p.log.Info("SIGHUP: no certificates to reload")
		}
		for s := range stores {
			if err := s.Reload(); err != nil {
				p.log.Error("SIGHUP: cannot reload certificates; keeping the old ones", "error", err)
			}
		}
	}
}
