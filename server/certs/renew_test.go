package certs

import (
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

func loadLeaf(t *testing.T, dir, name string) *x509.Certificate {
	t.Helper()
	f := filesOf(dir, name)
	pair, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		t.Fatal(err)
	}
	return pair.Leaf
}

// accepted reports whether dir's CA file vouches for cert.
func accepted(t *testing.T, dir string, cert *x509.Certificate) bool {
	t.Helper()
	cas, err := readCertificates(filepath.Join(dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	for _, ca := range cas {
		roots.AddCert(ca)
	}
	_, err = cert.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err == nil
}

func TestRenewKeepsNames(t *testing.T) {
	dir := t.TempDir()
	mustGenerate(t, GenerateOptions{Dir: dir, Nodes: []string{"a"}, Hosts: []string{"db1", "10.0.0.1"}, Clients: []string{"app"}, Days: 1})
	before := map[string]*x509.Certificate{"a": loadLeaf(t, dir, "a"), "client-app": loadLeaf(t, dir, "client-app")}
	if _, err := Renew(GenerateOptions{Dir: dir, Days: 90}); err != nil {
		t.Fatal(err)
	}
	names := func(c *x509.Certificate) []any {
		return []any{c.Subject.CommonName, c.DNSNames, c.IPAddresses, c.URIs, c.ExtKeyUsage}
	}
	for name, old := range before {
		got := loadLeaf(t, dir, name)
		if !reflect.DeepEqual(names(got), names(old)) || time.Until(got.NotAfter) < 89*24*time.Hour || !accepted(t, dir, got) {
			t.Errorf("%s: got %v until %v, want %v for 90 days", name, names(got), got.NotAfter, names(old))
		}
		if reflect.DeepEqual(got.PublicKey, old.PublicKey) {
			t.Errorf("%s kept its key", name)
		}
	}
}

func TestRotateCA(t *testing.T) {
	dir := t.TempDir()
	mustGenerate(t, GenerateOptions{Dir: dir, Nodes: []string{"a"}, Days: 1})
	old := loadLeaf(t, dir, "a")
	step := func(name string, run func(string) ([]string, error), wantErr string, oldAccepted bool) {
		t.Helper()
		if _, err := run(dir); (err == nil) != (wantErr == "") || err != nil && !strings.Contains(err.Error(), wantErr) {
			t.Fatalf("%s: got error %v, want %q", name, err, wantErr)
		}
		if accepted(t, dir, old) != oldAccepted || !accepted(t, dir, loadLeaf(t, dir, "a")) {
			t.Fatalf("after %s: the old certificate is accepted: %v, want %v; the current one must be", name, accepted(t, dir, old), oldAccepted)
		}
	}
	step("retiring the only CA", RetireCA, "only one CA", true)
	step("rotating", RotateCA, "", true)
	step("rotating twice", RotateCA, "finish that rotation", true)
	step("retiring early", RetireCA, "a.crt would no longer be accepted", true)
	step("renewing", func(dir string) ([]string, error) { return Renew(GenerateOptions{Dir: dir, Days: 1}) }, "", true)
	step("retiring", RetireCA, "", false)
}
