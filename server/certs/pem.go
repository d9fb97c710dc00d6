package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"regexp"

	"github.com/raftkv/raftkv/server/textfile"
)

var (
	// pemBegin matches the start of a PEM block.
	pemBegin = regexp.MustCompile(`(?m)^-----BEGIN `)
	// indent matches leading white space, as left by copying from an indented file.
	indent = regexp.MustCompile(`(?m)^[ \t]+`)
)

// readPEM returns the normalized text of a PEM file. It warns about corrupt blocks, which
// encoding/pem skips silently.
func (s *Store) readPEM(path string) ([]byte, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	}
	text = indent.ReplaceAll(text, nil)
	// Files concatenated without a newline have two markers on one line.
	text = bytes.ReplaceAll(text, []byte("----------BEGIN "), []byte("-----\n-----BEGIN "))
	parts := pemBegin.FindAllIndex(text, -1)
	if len(parts) == 0 {
		return nil, fmt.Errorf("%s is not a PEM file (-----BEGIN ...): convert it with openssl x509, or with openssl pkcs12 if it is a .pfx", path)
	}
	for i, at := range parts {
		end := len(text)
		if i+1 < len(parts) {
			end = parts[i+1][0]
		}
		line := 1 + bytes.Count(text[:at[0]], []byte("\n"))
		switch block, _ := pem.Decode(text[at[0]:end]); {
		case block == nil:
			s.log.Warn("ignoring damaged PEM block; copy the file again", "file", path, "line", line)
		case isEncrypted(block) && s.files.KeyPass == "":
			return nil, fmt.Errorf("%s, line %d: the private key is encrypted: set tls-key-file-pass, or decrypt it with openssl pkey -in %s -out FILE, and use FILE", path, line, path)
		}
	}
	return text, nil
}

func (s *Store) readRoots(path string) (*x509.CertPool, []*x509.Certificate, error) {
	text, err := s.readPEM(path)
	if err != nil {
		return nil, nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, nil, fmt.Errorf("no PEM certificate found in %s", path)
	}
	return roots, parseCertificates(text), nil
}
