package certs

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A Policy restricts the protocol versions and cipher suites of the client ports. It never enables
// anything that the zero value, which allows TLS 1.2 and 1.3, does not.
type Policy struct {
	no12, no13 bool
	suites     []uint16 // of TLS 1.2; nil means all
}

// SetProtocols takes a value of Redis's tls-protocols. The empty string restricts nothing.
func (p *Policy) SetProtocols(list string) error {
	words := strings.Fields(strings.ToLower(list))
	if len(words) == 0 {
		return nil
	}
	for _, word := range words {
		if !slices.Contains([]string{"tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3"}, word) {
			return fmt.Errorf("unknown protocol %q: use TLSv1.2, TLSv1.3 or both", word)
		}
	}
	if p.no12, p.no13 = !slices.Contains(words, "tlsv1.2"), !slices.Contains(words, "tlsv1.3"); p.no12 && p.no13 {
		return errors.New("versions before TLSv1.2 are not supported")
	}
	return nil
}

// A suite is a cipher suite of TLS 1.2 in the terms of OpenSSL's cipher lists.
type suite struct {
	id      uint16
	name    string
	aliases string // separated by spaces, in addition to commonAliases
}

const commonAliases = "ALL DEFAULT HIGH ECDH ECDHE EECDH kECDHE kEECDH PROFILE=SYSTEM"

// suites lists the suites that crypto/tls enables by default.
var suites = []suite{
	{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, "ECDHE-ECDSA-AES128-GCM-SHA256", "aECDSA ECDSA AES AES128 AESGCM TLSv1.2"},
	{tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, "ECDHE-ECDSA-AES256-GCM-SHA384", "aECDSA ECDSA AES AES256 AESGCM TLSv1.2"},
	{tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, "ECDHE-ECDSA-CHACHA20-POLY1305", "aECDSA ECDSA CHACHA20 TLSv1.2"},
	{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA, "ECDHE-ECDSA-AES128-SHA", "aECDSA ECDSA AES AES128 CBC SHA SHA1 TLSv1 TLSv1.0"},
	{tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA, "ECDHE-ECDSA-AES256-SHA", "aECDSA ECDSA AES AES256 CBC SHA SHA1 TLSv1 TLSv1.0"},
	{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, "ECDHE-RSA-AES128-GCM-SHA256", "aRSA AES AES128 AESGCM TLSv1.2"},
	{tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, "ECDHE-RSA-AES256-GCM-SHA384", "aRSA AES AES256 AESGCM TLSv1.2"},
	{tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, "ECDHE-RSA-CHACHA20-POLY1305", "aRSA CHACHA20 TLSv1.2"},
	{tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA, "ECDHE-RSA-AES128-SHA", "aRSA AES AES128 CBC SHA SHA1 TLSv1 TLSv1.0"},
	{tls.TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA, "ECDHE-RSA-AES256-SHA", "aRSA AES AES256 CBC SHA SHA1 TLSv1 TLSv1.0"},
}

// matches reports whether s has all the names in selector, which are joined by plus signs.
func (s suite) matches(selector string) bool {
	names := strings.Fields(s.name + " " + s.aliases + " " + commonAliases)
	return !slices.ContainsFunc(strings.Split(selector, "+"), func(name string) bool { return !slices.Contains(names, name) })
}

// SetCiphers takes a value of Redis's tls-ciphers, which is a cipher list of OpenSSL. It must be called
// after SetProtocols. As in OpenSSL, unknown names select nothing. The order of the list is ignored.
func (p *Policy) SetCiphers(list string) error {
	if list == "" {
		return nil
	}
	items := strings.FieldsFunc(strings.ReplaceAll(list, "@", ":@"), func(r rune) bool { return strings.ContainsRune(":,; ", r) })
	for _, s := range suites {
		if s.isSelected(items) {
			p.suites = append(p.suites, s.id)
		}
	}
	if len(p.suites) == 0 && !p.no12 {
		return errors.New("the list has no supported cipher suite: add ECDHE+AESGCM, or set tls-protocols TLSv1.3")
	}
	return nil
}

// isSelected evaluates the items of a cipher list for s.
func (s suite) isSelected(items []string) (selected bool) {
	for _, item := range items {
		switch op := item[0]; {
		case op == '!' && s.matches(item[1:]):
			return false
		case op == '-' && s.matches(item[1:]):
			selected = false
		case s.matches(item):
			selected = true
		}
	}
	return selected
}

// apply restricts c and returns it.
func (p Policy) apply(c *tls.Config) *tls.Config {
	if p.no12 {
		c.MinVersion = tls.VersionTLS13
	}
	if p.no13 {
		c.MaxVersion = tls.VersionTLS12
	}
	c.CipherSuites = p.suites
	return c
}
