// Package certs manages TLS. It loads and hot-reloads certificates, verifies peer nodes, detects
// clients that confuse TLS and plaintext ports, and generates a CA and certificates. All it knows
// about a node is the ID in its certificate.
//
// A Store compares the files' metadata instead of watching them, which survives renamed directories
// and Kubernetes symlinks. Existing libraries either do not reload the CA (certman, certinel) or
// depend on Kubernetes (certwatcher).
//
// Open connections would hide a bad certificate until the next failover, so changed files are used
// only after they pass a local check and the other members accept them on a new connection. If all
// nodes get a new CA at once, each would wait for the others, so a probe can ask the peer to use
// its pending files. At startup there is no fallback, and the peers are not asked.
package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/uring"
)

// Files holds the paths of three PEM files: a certificate with its optional chain, its private key,
// and the trusted CAs. CADir is a directory with further CAs; see hashedFiles. KeyPass is the password
// of the key, if it is encrypted.
type Files struct{ Cert, Key, CA, CADir, KeyPass string }

// Auth is the client certificate policy. Its values match Redis's tls-auth-clients.
type Auth string

const (
	// AuthYes requires a certificate signed by the CA.
	AuthYes Auth = "yes"
	// AuthOptional verifies a certificate if the client presents one.
	AuthOptional Auth = "optional"
	// AuthNo does not request a certificate.
	AuthNo Auth = "no"
)

const (
	// reloadCheckInterval is the minimum time between checks for changed files.
	reloadCheckInterval = time.Second
	// expiryWarningPeriod is how long before a certificate's expiry the node starts logging
	// warnings.
	expiryWarningPeriod = 30 * 24 * time.Hour
)

// Store holds the certificates currently loaded from Files. It is safe for concurrent use.
type Store struct {
	files  Files
	auth   Auth
	policy Policy // see Restrict
	log    *slog.Logger
	now    func() time.Time

	current   atomic.Pointer[bundle]
	pending   atomic.Pointer[bundle] // awaiting verification with the peers; written under mu
	changed   chan struct{}          // wakes Watch
	lastCheck atomic.Int64           // Unix nanoseconds

	mu        sync.Mutex // held while checking the files
	lastStats fileStats  // guarded by mu; file metadata at the last load attempt
	nodeID    string     // guarded by mu; this node's ID, set by CheckNode
	peers     *Peers     // guarded by mu; set by VerifyWith; if nil, new certificates apply immediately
}

// bundle is one loaded version of the files.
type bundle struct {
	cert  *tls.Certificate    // Leaf is set
	roots *x509.CertPool      // nil without a CA
	cas   []*x509.Certificate // the certificates in roots
	// clients is the TLS configuration of the RESP and HTTP ports.
	clients *tls.Config
}

// fileStats is the metadata used to detect changes to the files.
type fileStats []fs.FileInfo

func (s fileStats) same(o fileStats) bool {
	if len(s) != len(o) {
		return false
	}
	for i := range s {
		a, b := s[i], o[i]
		if a == nil || b == nil {
			if a != b {
				return false
			}
			continue
		}
		if a.Size() != b.Size() || !a.ModTime().Equal(b.ModTime()) || !os.SameFile(a, b) {
			return false
		}
	}
	return true
}

// Open loads the files. Errors are single lines that name the offending file.
func Open(files Files, auth Auth, log *slog.Logger) (*Store, error) {
	s := &Store{files: files, auth: auth, log: log, now: time.Now, changed: make(chan struct{}, 1)}
	s.lastStats = files.stat()
	l, err := s.load()
	if err != nil {
		return nil, err
	}
	s.current.Store(l)
	s.lastCheck.Store(s.now().UnixNano())
	s.warnIfExpiring(l)
	return s, nil
}

// Restrict applies p to the client ports. It must be called before s is otherwise used.
func (s *Store) Restrict(p Policy) {
	s.policy = p
	l := s.current.Load()
	l.clients = s.clientConfig(l)
}

// Reload rereads the files unconditionally. On error the previous certificates stay in use; if the
// peers rejected the new certificates, Watch keeps retrying.
func (s *Store) Reload() error {
	s.mu.Lock()
	s.lastCheck.Store(s.now().UnixNano())
	s.lastStats = s.files.stat()
	err := s.replaceLocked()
	s.mu.Unlock()
	if err != nil {
		return err
	}
	defer s.wakeWatch()
	return s.verifyPending(context.Background())
}

func (s *Store) wakeWatch() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// get returns the current certificates, first checking the files if a check is due. Checks are
// driven by handshakes, so an idle node does no work.
func (s *Store) get() *bundle {
	now, last := s.now().UnixNano(), s.lastCheck.Load()
	if now-last >= int64(reloadCheckInterval) && s.lastCheck.CompareAndSwap(last, now) {
		s.reloadIfChanged()
	}
	return s.current.Load()
}

// reloadIfChanged reloads the files if they have changed. Operators replace files one at a time, so
// they may be inconsistent; the old certificates then stay in use until the next change.
func (s *Store) reloadIfChanged() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.files.stat()
	if now.same(s.lastStats) {
		return
	}
	s.lastStats = now
	if err := s.replaceLocked(); err != nil {
		s.log.Warn("cannot load changed certificate files; the old certificates stay in use", "error", err)
	}
	s.wakeWatch()
}

// replaceLocked reloads the files. The new certificates take effect immediately or, if VerifyWith
// was called, stay pending until the peers accept them.
func (s *Store) replaceLocked() error {
	l, err := s.load()
	if err == nil && s.nodeID != "" {
		err = s.checkNode(l, s.nodeID)
	}
	switch {
	case err != nil:
		s.pending.Store(nil)
	case s.peers != nil:
		s.pending.Store(l)
	default:
		s.useLocked(l)
	}
	return err
}

func (s *Store) useLocked(l *bundle) {
	s.current.Store(l)
	s.pending.Store(nil)
	s.log.Info("certificates loaded", "file", s.files.Cert, "serial", l.cert.Leaf.SerialNumber.Text(16), "expires", l.cert.Leaf.NotAfter.UTC().Format(time.RFC3339))
	s.warnIfExpiring(l)
}

func (s *Store) warnIfExpiring(l *bundle) {
	end := l.cert.Leaf.NotAfter
	switch left := end.Sub(s.now()); {
	case left < 0:
		s.log.Error("certificate has expired; clients and peers that verify it cannot connect", "file", s.files.Cert, "expired", end.UTC().Format(time.RFC3339))
	case left < expiryWarningPeriod:
		s.log.Warn("certificate expires soon", "file", s.files.Cert, "expires", end.UTC().Format(time.RFC3339))
	}
}

// stat returns the metadata of the files, with nil for any it cannot stat.
func (f Files) stat() fileStats {
	hashed, _ := hashedFiles(f.CADir) // load reports the error
	paths := append([]string{f.Cert, f.Key, f.CA}, hashed...)
	all := make(fileStats, len(paths))
	for i, path := range paths {
		info, err := uring.Isolated(func() (os.FileInfo, error) { return os.Stat(path) })
		if path != "" && err == nil {
			all[i] = info
		}
	}
	return all
}

// load reads the files and checks that the key matches the certificate.
func (s *Store) load() (*bundle, error) {
	certText, err := s.readPEM(s.files.Cert)
	if err != nil {
		return nil, err
	}
	keyText, err := s.readPEM(s.files.Key)
	if err != nil {
		return nil, err
	}
	if keyText, err = decryptKey(keyText, s.files.KeyPass); err != nil {
		return nil, fmt.Errorf("cannot decrypt %s: %w", s.files.Key, err)
	}
	cert, err := tls.X509KeyPair(certText, keyText)
	if err != nil {
		return nil, fmt.Errorf("cannot load key pair from %s and %s: %w", s.files.Cert, s.files.Key, err)
	}
	l := &bundle{cert: &cert}
	if l.roots, l.cas, err = s.loadRoots(); err != nil {
		return nil, err
	}
	l.clients = s.clientConfig(l)
	return l, nil
}

// Clients returns the TLS configuration for a RESP or HTTP port.
func (s *Store) Clients() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.get().clients, nil },
	}
}

// ServerOnly is like Clients, but never requests a client certificate.
func (s *Store) ServerOnly() *tls.Config {
	return s.policy.apply(&tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.get().cert, nil },
	})
}

func (s *Store) clientConfig(l *bundle) *tls.Config {
	c := s.policy.apply(l.config())
	switch s.auth {
	case AuthYes:
		c.ClientAuth, c.ClientCAs = tls.RequireAndVerifyClientCert, l.roots
	case AuthOptional:
		c.ClientAuth, c.ClientCAs = tls.VerifyClientCertIfGiven, l.roots
	}
	// A resumed session would skip certificate verification.
	c.SessionTicketsDisabled = c.ClientAuth != tls.NoClientCert
	return c
}

// config returns the base of all TLS configurations.
func (l *bundle) config() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{*l.cert},
		// Small initial records help browsers but cost throughput here.
		DynamicRecordSizingDisabled: true,
	}
}
