package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// member is a node with certificate files of its own.
type member struct {
	*Store
	t    *testing.T
	id   string
	down bool
}

// pair returns node1 and node2 with the certificates in dir. Each verifies changes with the other.
func pair(t *testing.T, dir string) (a, b *member) {
	a, b = &member{t: t, id: "node1"}, &member{t: t, id: "node2"}
	for m, peer := range map[*member]*member{a: b, b: a} {
		m.Store = &Store{files: filesOf(t.TempDir(), m.id)}
		m.write(filesOf(dir, m.id), dir)
		m.Store = open(t, m.files, AuthNo, &logBuffer{})
		if err := m.CheckNode(m.id); err != nil {
			t.Fatal(err)
		}
		m.VerifyWith(Peers{Host: "127.0.0.1", Probe: func(_ context.Context, secure func(string) *tls.Config) map[string]error {
			return map[string]error{peer.id: peer.accept(secure)}
		}})
	}
	return a, b
}

func (m *member) accept(secure func(string) *tls.Config) error {
	if m.down {
		return errors.New("connection refused")
	}
	_, atServer, atClient := connect(m.t, m.AcceptNode(), secure("127.0.0.1"))
	return errors.Join(atServer, atClient)
}

// write replaces the member's files with a certificate and the CAs in caDirs.
func (m *member) write(own Files, caDirs ...string) {
	m.t.Helper()
	sources := map[string][]string{m.files.Cert: {own.Cert}, m.files.Key: {own.Key}}
	for _, dir := range caDirs {
		sources[m.files.CA] = append(sources[m.files.CA], filepath.Join(dir, "ca.crt"))
	}
	for to, paths := range sources {
		var text []byte
		for _, path := range paths {
			part, err := os.ReadFile(path)
			if err != nil {
				m.t.Fatal(err)
			}
			text = slices.Concat(text, part)
		}
		if err := os.WriteFile(to, text, 0o600); err != nil {
			m.t.Fatal(err)
		}
	}
}

// reload expects the files to be accepted, or rejected with an error containing want.
func (m *member) reload(want string) {
	m.t.Helper()
	before := m.current.Load()
	err := m.Reload()
	if used := m.current.Load() != before; used != (want == "") || (err == nil) != used || err != nil && !strings.Contains(err.Error(), want) {
		m.t.Errorf("%s: Reload = %v, files in use: %v; want error %q", m.id, err, used, want)
	}
}

func wantConnected(t *testing.T, a, b *member) {
	t.Helper()
	if err := errors.Join(a.accept(b.DialNode), b.accept(a.DialNode)); err != nil {
		t.Errorf("the nodes cannot connect: %v", err)
	}
}

func TestRotation(t *testing.T) {
	old, fresh := newCertDir(t), newCertDir(t)
	t.Run("in three steps", func(t *testing.T) {
		a, b := pair(t, old)
		for _, step := range [][]string{{old, old, fresh}, {fresh, old, fresh}, {fresh, fresh}} {
			for _, m := range []*member{a, b} {
				m.write(filesOf(step[0], m.id), step[1:]...)
				m.reload("")
				wantConnected(t, a, b)
			}
		}
	})
	t.Run("old CA dropped too early", func(t *testing.T) {
		a, b := pair(t, old)
		b.write(filesOf(old, b.id), old, fresh)
		b.reload("")
		a.write(filesOf(fresh, a.id), fresh)
		a.reload("cannot reach member node2 with the new certificates")
		wantConnected(t, a, b)
	})
	t.Run("all files replaced on one node, then on the other", func(t *testing.T) {
		a, b := pair(t, old)
		a.write(filesOf(fresh, a.id), fresh)
		a.reload("cannot reach member node2 with the new certificates")
		wantConnected(t, a, b)
		b.write(filesOf(fresh, b.id), fresh)
		b.reload("")
		if err := a.verifyPending(t.Context()); err != nil { // as Watch does
			t.Error(err)
		}
		wantConnected(t, a, b)
	})
	t.Run("while a member is down", func(t *testing.T) {
		a, b := pair(t, old)
		b.down = true
		a.write(filesOf(fresh, a.id), fresh)
		a.reload("cannot verify that member node2 trusts")
		a.write(signed(t, old, "renewed", func(*x509.Certificate) {}), old)
		a.reload("")
	})
	t.Run("without the node's host", func(t *testing.T) {
		a, _ := pair(t, old)
		a.write(signed(t, old, "elsewhere", func(c *x509.Certificate) { c.IPAddresses, c.DNSNames = nil, []string{"db.example"} }), old)
		a.reload("not valid for this node's advertised host 127.0.0.1")
	})
}
