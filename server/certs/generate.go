package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/server/textfile"
)

const (
	// caDays is the validity period of a new CA.
	caDays = 3650
	// backdate is subtracted from a certificate's start time, to allow for clock skew between
	// machines.
	backdate     = 5 * time.Minute
	caName       = "ca"
	clientPrefix = "client-"
)

// GenerateOptions specifies the certificates that Generate creates.
type GenerateOptions struct {
	Dir string
	// Nodes lists node IDs. Each gets a certificate valid only for that node.
	Nodes []string
	// Hosts lists the DNS names and IP addresses at which clients reach the nodes.
	Hosts []string
	// Clients lists client names. Each gets a client-only certificate.
	Clients []string
	Days    int
}

// Generate writes NAME.crt and NAME.key files to o.Dir and returns their paths. It signs with the
// directory's CA (ca.crt and ca.key), creating the CA if necessary. It writes nothing if any output
// file already exists.
func Generate(o GenerateOptions) (paths []string, err error) {
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, err
	}
	ca, err := loadCA(o.Dir)
	if err != nil {
		return nil, err
	}
	w := &writer{dir: o.Dir}
	now := time.Now()
	if ca == nil {
		if ca, err = w.makeCA(now); err != nil {
			return nil, err
		}
	}
	end, err := ca.expiryAfter(now, o.Days)
	if err != nil {
		return nil, err
	}
	for _, id := range o.Nodes {
		t := template(id, now, end)
		t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
		t.URIs = []*url.URL{nodeURI(id)}
		addHosts(t, o.Hosts)
		if err := w.sign(id, t, ca); err != nil {
			return nil, err
		}
	}
	for _, name := range o.Clients {
		t := template(name, now, end)
		t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
		if err := w.sign(clientPrefix+name, t, ca); err != nil {
			return nil, err
		}
	}
	return w.flush()
}

type authority struct {
	cert    *x509.Certificate
	key     crypto.Signer
	trusted []*x509.Certificate // all of ca.crt, including cert
}

// expiryAfter returns the expiry of a certificate that is valid for the given number of days.
func (ca *authority) expiryAfter(now time.Time, days int) (time.Time, error) {
	end := now.AddDate(0, 0, days)
	if end.After(ca.cert.NotAfter) {
		return end, fmt.Errorf("the CA expires on %s, in less than the requested %d days: reduce --days, or replace the CA with --rotate-ca",
			ca.cert.NotAfter.UTC().Format(time.DateOnly), days)
	}
	return end, nil
}

// loadCA returns the CA in dir, or nil if there is none.
func loadCA(dir string) (*authority, error) {
	certPath, keyPath := filepath.Join(dir, caName+".crt"), filepath.Join(dir, caName+".key")
	certText, certErr := textfile.Read(certPath)
	keyText, keyErr := textfile.Read(keyPath)
	noCert, noKey := errors.Is(certErr, fs.ErrNotExist), errors.Is(keyErr, fs.ErrNotExist)
	switch {
	case noCert && noKey:
		return nil, nil
	case noCert != noKey:
		return nil, fmt.Errorf("incomplete CA: either %s or %s is missing; restore the file, or choose another --dir", certPath, keyPath)
	case certErr != nil || keyErr != nil:
		return nil, fmt.Errorf("cannot read the CA files %s and %s: %w", certPath, keyPath, errors.Join(certErr, keyErr))
	}
	certPEM, _ := pem.Decode(certText)
	keyPEM, _ := pem.Decode(keyText)
	if certPEM == nil || keyPEM == nil {
		return nil, fmt.Errorf("invalid CA: %s and %s must both be PEM files", certPath, keyPath)
	}
	trusted, err := readCertificates(certPath)
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(keyPEM.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", keyPath, err)
	}
	signer, ok := key.(crypto.Signer)
	for _, cert := range trusted {
		public, comparable := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		if ok && cert.IsCA && comparable && public.Equal(signer.Public()) {
			return &authority{cert, signer, trusted}, nil
		}
	}
	return nil, fmt.Errorf("invalid CA: %s and %s must be a CA certificate and its private key", certPath, keyPath)
}

// writer buffers files so that none is written until all are generated.
type writer struct {
	dir     string
	replace bool // existing files may be replaced
	files   []file
}

type file struct {
	name string
	text []byte
}

func (w *writer) makeCA(now time.Time) (*authority, error) {
	t := template("RaftKV CA", now, now.AddDate(0, 0, caDays))
	t.IsCA, t.MaxPathLenZero = true, true
	t.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return &authority{cert: cert, key: key}, w.add(caName, der, key)
}

// sign generates a key and a certificate signed by ca.
func (w *writer) sign(name string, t *x509.Certificate, ca *authority) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.CreateCertificate(rand.Reader, t, ca.cert, key.Public(), ca.key)
	if err != nil {
		return err
	}
	return w.add(name, der, key)
}

func (w *writer) add(name string, der []byte, key *ecdsa.PrivateKey) error {
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	for _, f := range []file{
		{name + ".crt", encodeCertificate(der)},
		{name + ".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})},
	} {
		f.name = filepath.Join(w.dir, f.name)
		if _, err := os.Lstat(f.name); !w.replace && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s already exists: replace it with --renew, or choose another --dir", f.name)
		}
		if slices.ContainsFunc(w.files, func(other file) bool { return other.name == f.name }) {
			return fmt.Errorf("duplicate output file %s: give each certificate a different name", f.name)
		}
		w.files = append(w.files, f)
	}
	return nil
}

// flush writes all files under temporary names before it renames any, so that a full disk cannot leave
// a certificate without its key.
func (w *writer) flush() (paths []string, err error) {
	const staged = ".staged"
	for _, f := range w.files {
		defer os.Remove(f.name + staged) // fails after the rename
		if err := atomicfile.Write(f.name+staged, f.text); err != nil {
			return nil, fmt.Errorf("cannot write %s, so no file was changed: %w", f.name, err)
		}
	}
	for _, f := range w.files {
		if err := atomicfile.Rename(f.name+staged, f.name); err != nil {
			return paths, fmt.Errorf("%w; only these files were written, so a certificate may not match its key: %q", err, paths)
		}
		paths = append(paths, f.name)
	}
	return paths, nil
}

// template returns the fields common to all certificates.
func template(name string, now, end time.Time) *x509.Certificate {
	serial, _ := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)) // never fails
	return &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name, Organization: []string{"RaftKV"}},
		NotBefore: now.Add(-backdate), NotAfter: end,
		KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true,
	}
}

func addHosts(t *x509.Certificate, hosts []string) {
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
}
