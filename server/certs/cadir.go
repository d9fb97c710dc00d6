package certs

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/raftkv/raftkv/cluster/sys/uring"
)

// hashedName matches the names that openssl rehash gives to certificates.
var hashedName = regexp.MustCompile(`^[0-9a-f]{8}\.[0-9]+$`)

// hashedFiles returns the paths of the CAs in dir, which may be "". OpenSSL trusts only files with
// hashed names, so the directory may hold other certificates that must not be trusted.
func hashedFiles(dir string) (paths []string, err error) {
	if dir == "" {
		return nil, nil
	}
	entries, err := uring.Isolated(func() ([]os.DirEntry, error) { return os.ReadDir(dir) })
	for _, e := range entries {
		if hashedName.MatchString(e.Name()) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}

// loadRoots returns the CAs of the file and the directory. roots is nil only if neither is configured.
func (s *Store) loadRoots() (roots *x509.CertPool, cas []*x509.Certificate, err error) {
	if s.files.CA != "" {
		if roots, cas, err = s.readRoots(s.files.CA); err != nil {
			return nil, nil, err
		}
	} else if s.files.CADir != "" {
		roots = x509.NewCertPool()
	}
	paths, err := hashedFiles(s.files.CADir)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the CA directory: %w", err)
	}
	if s.files.CADir != "" && len(paths) == 0 {
		s.log.Warn("CA directory has no certificates with hashed names; run openssl rehash on it", "directory", s.files.CADir)
	}
	for _, path := range paths {
		_, more, err := s.readRoots(path)
		if err != nil { // links to removed certificates are common
			s.log.Warn("ignoring a file in the CA directory", "error", err)
		}
		for _, ca := range more {
			roots.AddCert(ca)
		}
		cas = append(cas, more...)
	}
	return roots, cas, nil
}
