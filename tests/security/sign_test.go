//go:build integration

package security

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// sign issues a node certificate as an external CA would, and writes NAME.crt and NAME.key.
func (a authority) sign(t *testing.T, name string, change func(*x509.Certificate)) {
	t.Helper()
	ca, err := tls.LoadX509KeyPair(a.file("ca.crt"), a.file("ca.key"))
	proc.Must(t, err)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	proc.Must(t, err)
	c := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	change(c)
	der, err := x509.CreateCertificate(rand.Reader, c, ca.Leaf, key.Public(), ca.PrivateKey)
	proc.Must(t, err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	proc.Must(t, err)
	for file, block := range map[string]*pem.Block{
		name + ".crt": {Type: "CERTIFICATE", Bytes: der}, name + ".key": {Type: "PRIVATE KEY", Bytes: secret},
	} {
		proc.Must(t, os.WriteFile(a.file(file), pem.EncodeToMemory(block), 0o600))
	}
}

// expired returns a modifier that expires a certificate and, if node is not empty, names that node.
func expired(node string) func(*x509.Certificate) {
	return func(c *x509.Certificate) {
		c.NotAfter = time.Now().Add(-time.Minute)
		if node != "" {
			c.URIs = []*url.URL{{Scheme: "raftkv", Opaque: "node:" + node}}
		}
	}
}
