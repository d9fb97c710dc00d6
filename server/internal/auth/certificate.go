package auth

import (
	"context"
	"crypto/x509"
	"net"
	"strings"

	"github.com/raftkv/raftkv/server/certs"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/users"
)

// A Certificate is a verified client certificate that offers user names.
type Certificate struct {
	Names []string // not empty
	leaf  *x509.Certificate
}

// ReadCertificate returns the client certificate of nc, given the value of tls-auth-clients-user. It waits for the TLS
// handshake, and returns nil if the client offers no name.
func ReadCertificate(nc net.Conn, field string) *Certificate {
	c, isTLS := nc.(*certs.Conn)
	if !isTLS || field == "off" {
		return nil
	}
	leaf := c.ClientCertificate()
	if leaf == nil || certs.NodeOf(leaf) != "" {
		return nil
	}
	if names := certs.UserNames(leaf, field); len(names) > 0 {
		return &Certificate{names, leaf}
	}
	return nil
}

// IsMemberCertificate reports whether c is a member's, and so names no user. A joining node cannot tell until it knows its
// cluster's users.
func (au *Authority) IsMemberCertificate(c *Certificate) bool {
	var peers []string
	for _, m := range au.Cluster.Members() {
		peers = append(peers, m.Raft)
	}
	return certs.IsNode(c.leaf, peers)
}

// CertificateAccount returns the first of the named users that is enabled, or nil.
func CertificateAccount(t *users.Table, names []string) *users.Account {
	for _, name := range names {
		if a := t.Get(name); a != nil && a.On() {
			return a
		}
	}
	return nil
}

// RejectCertificate records that a certificate names no enabled user. Like Valkey, it reports the last name. client
// describes the client for ACL LOG.
func (au *Authority) RejectCertificate(names []string, address, client string) {
	name, reason := names[len(names)-1], "unknown-user"
	if au.Users.Table().Get(name) != nil {
		reason = "disabled-user"
	}
	au.LogDenial(acl.Entry{Reason: acl.DeniedAuth, Certificate: true, User: name, Client: client})
	au.AuditLog.FailedLogin("certificate", name, address, reason)
}

// OfferCertificate keeps the client's certificate until TryCertificate has decided on it, or the client
// logs in otherwise.
func (id *Identity) OfferCertificate(c *Certificate) { id.offered = c }

// HasCertificateOffer reports whether TryCertificate has yet to decide.
func (id *Identity) HasCertificateOffer() bool { return id.offered != nil }

// TryCertificate logs in as an offered user. If none is enabled, the session keeps the default user, as in Redis. It
// returns false, and decides nothing, while the node does not know its cluster's users.
func (id *Identity) TryCertificate(ctx context.Context) (decided bool) {
	au, c, names := id.authority, id.offered, id.offered.Names
	if t := au.Users.Table(); t.Standing() != users.Unknown && CertificateAccount(t, names) == nil && !au.IsMemberCertificate(c) {
		au.SyncUsers(ctx) // another node may have just created the user
	}
	if id.RefreshUser(); id.table.Standing() == users.Unknown {
		return false
	}
	if id.offered = nil; au.IsMemberCertificate(c) {
		return true
	}
	a := CertificateAccount(id.table, names)
	if a == nil {
		au.RejectCertificate(names, id.Address(), strings.TrimSuffix(id.session.Describe(), "\n"))
		return true
	}
	id.authenticated = true
	id.setLogin(a, nil, true)
	au.AuditLog.Login("certificate", a.Name, id.Address())
	return true
}
