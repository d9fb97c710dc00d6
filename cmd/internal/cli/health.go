package cli

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
	"unicode"

	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server/certs"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

const (
	healthTimeout      = 4 * time.Second // a node may take 3s to report that it is not ready
	healthPollInterval = 100 * time.Millisecond
	maxHealthBody      = 4 << 10
)

// permanentError is a --safe-to-stop failure that waiting cannot fix. The Debian package and the
// Helm chart proceed after such a failure, since they could otherwise never restart the node.
type permanentError struct{ error }

// runHealth probes a node's HTTP health endpoints, so that containers do not need curl.
func runHealth(args []string, env environment) error {
	cfg, done, err := config.ParseHealth(args, env.environ, env.stdout)
	if err != nil || done {
		return err
	}
	var node client.Address
	name := cfg.HTTPAddr
	if cfg.AsksNode() {
		node, err = nodeAddress(cfg.Remote, env)
		name = node.Host
	} else {
		node, err = withCredentials(node, cfg.ClientTLS, passwordVariable, env)
	}
	if err != nil {
		return err
	}
	for end := time.Now().Add(cfg.Wait); ; time.Sleep(healthPollInterval) {
		status, err := probeHealth(cfg, node)
		if err == nil {
			_, err = fmt.Fprintln(env.stdout, status)
			return err
		}
		if !time.Now().Before(end) || errors.As(err, new(permanentError)) {
			if errors.Is(err, syscall.ECONNREFUSED) && !cfg.AsksNode() && cfg.ConfigFile == "" {
				return fmt.Errorf("%s: connection refused; if the node has another HTTP port, as one started like redis-server does, pass --node HOST:PORT or its --config FILE", name)
			}
			if strings.Contains(err.Error(), name) {
				return err
			}
			return fmt.Errorf("%s: %w", name, err)
		}
	}
}

// probeHealth sends one request and, on success, returns the status that the node reported. node
// holds the address from --node, if any, and the client's TLS configuration.
func probeHealth(cfg *config.Health, node client.Address) (_ string, err error) {
	to, want := url.URL{Scheme: "http", Host: cfg.HTTPAddr, Path: "/healthz"}, "ok"
	if cfg.AsksNode() {
		to.Host, err = httpAddress(node, cfg.IsLiveness())
		if client.Code(err) == "NOAUTH" && cfg.NodeIsImplied && cfg.IsLiveness() {
			return want, nil // the refusal proves that the node is alive
		} else if err != nil {
			return "", errors.New(err.Error()) // drop ErrNoAnswer: a failed check always exits with 1
		}
	}
	if cfg.Ready || cfg.Voter {
		to.Path, want = "/readyz", "ready"
	}
	if cfg.Voter {
		to.RawQuery = "voter"
	}
	if cfg.SafeToStop {
		to.Path, want = "/safe-to-stop", "safe"
	}
	transport := &http.Transport{DisableKeepAlives: true} // unlike DefaultTransport, ignores proxies
	var certRequested atomic.Bool
	if node.TLS != nil {
		to.Scheme, transport.TLSClientConfig = "https", node.TLS
	} else if cfg.TLSCertFile != "" && !cfg.AsksNode() {
		to.Scheme, transport.TLSClientConfig = "https", healthTLS(cfg, &certRequested)
	}
	ctx, cancel := context.WithTimeout(context.Background(), healthTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, to.String(), nil)
	if err != nil {
		return "", err
	}
	res, err := transport.RoundTrip(req)
	switch {
	case err == nil:
		defer res.Body.Close()
		if cfg.SafeToStop {
			return want, readSafeToStop(res, want)
		}
		return want, readHealth(res, want)
	case ctx.Err() != nil:
		return "", fmt.Errorf("no response within %s", healthTimeout)
	case certRequested.Load() && want == "ok":
		// The node is alive but rejected our certificate. Report success, or an expired certificate
		// would make liveness probes restart every node.
		return want, nil
	}
	return "", err
}

// httpAddress asks a node for its HTTP address. A node reuses a diagnosis briefly, so a check that waits for
// a change avoids one: a raftkv status that follows would describe the cluster before that change. A
// liveness check needs the diagnosis, which a loading node gives at once.
func httpAddress(node client.Address, isLiveness bool) (string, error) {
	session := admin.NewSession(node)
	defer session.Close()
	fetch := session.Roles
	if isLiveness {
		fetch = session.Report
	}
	report, err := fetch(context.Background())
	if err != nil {
		return "", err
	}
	if self := report.Member(report.Reporter); self != nil && diagnosis.IsClosedPort(self.HTTP) {
		return "", errors.New("the node has no HTTP port: start it with --http-addr HOST:PORT")
	} else if self != nil && self.HTTP != "" {
		return self.HTTP, nil
	}
	return "", errors.New("the node reports no HTTP address: use --http-addr")
}

// healthTLS returns a client configuration that sets certRequested when the node asks for a
// certificate.
func healthTLS(cfg *config.Health, certRequested *atomic.Bool) *tls.Config {
	return &tls.Config{
		// The node's certificate may not cover its listen address, and the probe sends no secrets.
		InsecureSkipVerify: true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			certRequested.Store(true)
			if cfg.TLSAuthClients != "yes" {
				return &tls.Certificate{}, nil
			}
			files := certs.Files{Cert: cfg.TLSCertFile, Key: cfg.TLSKeyFile, KeyPass: string(cfg.TLSKeyFilePass)}
			own, err := certs.ClientConfig(files, slog.New(slog.DiscardHandler))
			if err != nil {
				return nil, err
			}
			return &own.Certificates[0], nil
		},
	}
}

// readSafeToStop is like readHealth, but marks failures that retrying cannot fix as permanent.
func readSafeToStop(res *http.Response, want string) error {
	err := readHealth(res, want)
	switch res.StatusCode {
	case http.StatusConflict:
		return permanentError{err}
	case http.StatusNotFound, http.StatusUnauthorized, http.StatusForbidden: // older releases lack the endpoint
		return permanentError{errors.New("the node runs a release without this check: use RAFT.STATUS to verify that all other voters are alive")}
	}
	return err
}

// readHealth returns nil if res is a successful response with the status want.
func readHealth(res *http.Response, want string) error {
	var answer struct{ Status, Error string }
	err := json.NewDecoder(io.LimitReader(res.Body, maxHealthBody)).Decode(&answer)
	switch {
	case err == nil && res.StatusCode == http.StatusOK && answer.Status == want:
		return nil
	case err == nil && answer.Error != "" && !strings.ContainsFunc(answer.Error, unicode.IsControl):
		return errors.New(answer.Error)
	}
	return fmt.Errorf("unexpected response with status %d, probably not from a RaftKV node: pass the node's config file with --config", res.StatusCode)
}
