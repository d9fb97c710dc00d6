package certs

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/server/textfile"
)

// Renew reissues certificates in o.Dir with the same names and purposes, and returns the paths that
// it replaced. It covers o.Nodes and o.Clients, or all certificates if both are empty. o.Hosts, if
// set, replaces the nodes' hosts. The keys are new, so that a leaked key is not certified again.
func Renew(o GenerateOptions) (paths []string, err error) {
	ca, err := requireCA(o.Dir)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	end, err := ca.expiryAfter(now, o.Days)
	if err != nil {
		return nil, err
	}
	names := slices.Clone(o.Nodes)
	for _, client := range o.Clients {
		names = append(names, clientPrefix+client)
	}
	if len(names) == 0 {
		if names, err = issuedNames(o.Dir); err != nil {
			return nil, err
		}
	}
	w := &writer{dir: o.Dir, replace: true}
	for _, name := range names {
		path := filepath.Join(o.Dir, name+".crt")
		chain, err := readCertificates(path)
		if err != nil {
			return nil, err
		}
		old := chain[0]
		if old.IsCA || !slices.ContainsFunc(ca.trusted, func(c *x509.Certificate) bool { return old.CheckSignatureFrom(c) == nil }) {
			return nil, fmt.Errorf("%s was not issued by this directory's CA: move it elsewhere, or name the certificates to renew", path)
		}
		t := template(old.Subject.CommonName, now, end)
		t.ExtKeyUsage, t.URIs = old.ExtKeyUsage, old.URIs
		if len(o.Hosts) > 0 && slices.Contains(old.ExtKeyUsage, x509.ExtKeyUsageServerAuth) {
			addHosts(t, o.Hosts)
		} else {
			t.DNSNames, t.IPAddresses = old.DNSNames, old.IPAddresses
		}
		if err := w.sign(name, t, ca); err != nil {
			return nil, err
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("%s has no certificates to renew", o.Dir)
	}
	return w.flush()
}

// RotateCA creates a new CA in dir, which signs all later certificates. ca.crt keeps the old CA too,
// until RetireCA.
func RotateCA(dir string) (paths []string, err error) {
	old, err := requireCA(dir)
	if err != nil {
		return nil, err
	}
	if len(old.trusted) > 1 {
		return nil, fmt.Errorf("%s already has a second CA: finish that rotation with --renew and --retire-ca", filepath.Join(dir, caName+".crt"))
	}
	w := &writer{dir: dir, replace: true}
	if _, err := w.makeCA(time.Now()); err != nil {
		return nil, err
	}
	// The bundle is written before the key, so after a crash it contains whichever CA has the key.
	w.files[0].text = append(w.files[0].text, encodeCertificate(old.cert.Raw)...)
	return w.flush()
}

// RetireCA removes all CAs but the signing one from ca.crt. It refuses while a certificate in dir
// depends on one of them.
func RetireCA(dir string) (paths []string, err error) {
	ca, err := requireCA(dir)
	if err != nil {
		return nil, err
	}
	bundle := filepath.Join(dir, caName+".crt")
	if len(ca.trusted) == 1 {
		return nil, fmt.Errorf("%s has only one CA: start a rotation with --rotate-ca", bundle)
	}
	names, err := issuedNames(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		path := filepath.Join(dir, name+".crt")
		chain, err := readCertificates(path)
		if err != nil {
			return nil, err
		}
		if chain[0].CheckSignatureFrom(ca.cert) != nil {
			return nil, fmt.Errorf("%s would no longer be accepted: reissue it with --renew, or delete it to revoke it", path)
		}
	}
	w := &writer{dir: dir, replace: true, files: []file{{bundle, encodeCertificate(ca.cert.Raw)}}}
	return w.flush()
}

func requireCA(dir string) (*authority, error) {
	ca, err := loadCA(dir)
	if ca == nil && err == nil {
		err = fmt.Errorf("%s has no ca.crt and ca.key: give the --dir in which the certificates were created", dir)
	}
	return ca, err
}

// issuedNames returns the NAME of each NAME.crt in dir, except the CA's.
func issuedNames(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".crt"); ok && name != caName && !strings.HasPrefix(name, ".") {
			names = append(names, name)
		}
	}
	return names, err
}

// readCertificates returns the certificates in a PEM file, of which there is at least one.
func readCertificates(path string) (all []*x509.Certificate, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, cert)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return all, nil
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
