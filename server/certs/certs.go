// Package certs handles TLS. It loads certificates, and reloads them without a restart.
// It decides which certificates a node accepts. It detects plaintext on a TLS port, and
// TLS on a plaintext port. It also makes a CA and certificates to start with. It knows
// no commands, and nothing of nodes but the id in a certificate.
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

// Files are the paths of PEM files: a certificate (with its chain, if it has one),
// its private key, and the certificates of the trusted CAs.
type Files struct{ Cert, Key, CA string }

// Auth says whether clients need a certificate. Its values are those of Redis's
// tls-auth-clients.
type Auth string

const (
	// AuthYes refuses clients without a certificate from the CA.
	AuthYes Auth = "yes"
	// AuthOptional accepts clients without a certificate, but not with a wrong one.
	AuthOptional Auth = "optional"
	// AuthNo does not ask for a certificate.
	AuthNo Auth = "no"
)

const (
	// lookEvery is how often the files are checked for changes, while there are handshakes.
	lookEvery = time.Second
	// expiresSoon is how long before a certificate expires the warnings begin.
	expiresSoon = 30 * 24 * time.Hour
)

// Store holds the current content of Files. Its methods may be called from any goroutine.
type Store struct {
	files Files
	auth  Auth
	log   *slog.Logger
	now   func() time.Time

	current atomic.Pointer[loaded]
	pending atomic.Pointer[loaded] // changed files that the peers have not accepted yet; written under mu
	changed chan struct{}          // wakes Watch when there are pending files
	looked  atomic.Int64           // when the files were last checked, in Unix nanoseconds

	mu    sync.Mutex // held while the files are checked
	seen  stamps     // guarded by mu; of the files that were read last, even if they could not be used
	node  string     // guarded by mu; the node that the files must be valid for, or "" (see CheckNode)
	peers *Peers     // guarded by mu; nil if changed files are used at once (see VerifyWith)
}

// loaded is the content of the files at one time.
type loaded struct {
	cert  *tls.Certificate // its Leaf is set
	roots *x509.CertPool   // nil without a CA
	// clients is the TLS configuration of the Redis and HTTP ports.
	clients *tls.Config
}

// stamps show whether the files have changed.
type stamps [3]fs.FileInfo

func (s stamps) same(o stamps) bool {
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

// Open loads the files. An error is one line that names the file and says what is wrong
// with it.
func Open(files Files, auth Auth, log *slog.Logger) (*Store, error) {
	s := &Store{files: files, auth: auth, log: log, now: time.Now, changed: make(chan struct{}, 1)}
	s.seen = files.stat()
	l, err := s.load()
	if err != nil {
		return nil, err
	}
	s.current.Store(l)
	s.looked.Store(s.now().UnixNano())
	s.warnOfEnd(l)
	return s, nil
}

// Leaf is the certificate in use.
func (s *Store) Leaf() *x509.Certificate { return s.get().cert.Leaf }

// Reload reads the files again, changed or not. After an error, the certificates loaded
// before stay in use. If the peers were the reason, Watch keeps trying.
func (s *Store) Reload() error {
	s.mu.Lock()
	s.looked.Store(s.now().UnixNano())
	s.seen = s.files.stat()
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

// get returns the certificates in use. If the files were not checked for a while, it
// checks them first. Handshakes call it, so an idle node does nothing.
func (s *Store) get() *loaded {
	now, last := s.now().UnixNano(), s.looked.Load()
	if now-last >= int64(lookEvery) && s.looked.CompareAndSwap(last, now) {
		s.look()
	}
	return s.current.Load()
}

// look reads the files if they have changed. Files are replaced one after the other, so
// they may not fit together yet. Then look keeps the old ones, and tries again after the
// next change.
func (s *Store) look() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.files.stat()
	if now.same(s.seen) {
		return
	}
	s.seen = now
	if err := s.replaceLocked(); err != nil {
		s.log.Warn("the changed certificate files cannot be used; the old certificates stay in use", "error", err)
	}
	s.wakeWatch()
}

// replaceLocked loads the files. They become pending if the peers must accept them first.
func (s *Store) replaceLocked() error {
	l, err := s.load()
	if err == nil && s.node != "" {
		err = s.checkNode(l, s.node)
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

func (s *Store) useLocked(l *loaded) {
	s.current.Store(l)
	s.pending.Store(nil)
	s.log.Info("certificates loaded", "file", s.files.Cert, "serial", l.cert.Leaf.SerialNumber.Text(16), "expires", l.cert.Leaf.NotAfter.UTC().Format(time.RFC3339))
	s.warnOfEnd(l)
}

func (s *Store) warnOfEnd(l *loaded) {
	end := l.cert.Leaf.NotAfter
	switch left := end.Sub(s.now()); {
	case left < 0:
		s.log.Error("the certificate has expired: clients and nodes that check it can no longer connect", "file", s.files.Cert, "expired", end.UTC().Format(time.RFC3339))
	case left < expiresSoon:
		s.log.Warn("the certificate expires soon", "file", s.files.Cert, "expires", end.UTC().Format(time.RFC3339))
	}
}

// stat returns the state of the files, nil for one that it cannot read.
func (f Files) stat() (all stamps) {
	for i, path := range []string{f.Cert, f.Key, f.CA} {
		info, err := uring.Isolated(func() (os.FileInfo, error) { return os.Stat(path) })
		if path != "" && err == nil {
			all[i] = info
		}
	}
	return all
}

// load reads the files and checks that they belong together.
func (s *Store) load() (*loaded, error) {
	certText, err := s.readPEM(s.files.Cert)
	if err != nil {
		return nil, err
	}
	keyText, err := s.readPEM(s.files.Key)
	if err != nil {
		return nil, err
	}
	cert, err := tls.X509KeyPair(certText, keyText)
	if err != nil {
		return nil, fmt.Errorf("%s and %s are not a certificate and its key: %w", s.files.Cert, s.files.Key, err)
	}
	l := &loaded{cert: &cert}
	if s.files.CA != "" {
		if l.roots, err = s.readRoots(s.files.CA); err != nil {
			return nil, err
		}
	}
	l.clients = s.clientConfig(l)
	return l, nil
}

// Clients is the TLS configuration for a Redis or HTTP port.
func (s *Store) Clients() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.get().clients, nil },
	}
}

func (s *Store) clientConfig(l *loaded) *tls.Config {
	c := l.config()
	switch s.auth {
	case AuthYes:
		c.ClientAuth, c.ClientCAs = tls.RequireAndVerifyClientCert, l.roots
	case AuthOptional:
		c.ClientAuth, c.ClientCAs = tls.VerifyClientCertIfGiven, l.roots
	}
	// Nobody checks the certificate again when a session is resumed.
	c.SessionTicketsDisabled = c.ClientAuth != tls.NoClientCert
	return c
}

// config is what all TLS configurations have in common.
func (l *loaded) config() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{*l.cert},
		// Small first records help web pages. Here they cost throughput.
		DynamicRecordSizingDisabled: true,
	}
}
