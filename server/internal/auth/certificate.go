package auth

import (
	"context"
	"net"
	"strings"

	"github.com/raftkv/raftkv/server/certs"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/users"
)

// CertificateNames returns the user names that the client certificate of nc offers, given the value of
// tls-auth-clients-user. It waits for the TLS handshake. A node's certificate offers none.
func (au *Authority) CertificateNames(nc net.Conn, field string) []string {
	c, isTLS := nc.(*certs.Conn)
	if !isTLS || field == "off" {
		return nil
	}
	cert := c.ClientCertificate()
	if cert == nil {
		return nil
	}
	var peers []string
	for _, m := range au.Cluster.Members() {
		peers = append(peers, m.Raft)
	}
	if certs.IsNode(cert, peers) {
		return nil
	}
	return certs.UserNames(cert, field)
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

// OfferCertificate keeps the names in the client's certificate until TryCertificate has decided on them, or the client
// logs in otherwise.
func (id *Identity) OfferCertificate(names []string) { id.offered = names }

// HasCertificateOffer reports whether TryCertificate has yet to decide.
func (id *Identity) HasCertificateOffer() bool { return id.offered != nil }

// TryCertificate logs in as an offered user. If none is enabled, the session keeps the default user, as in Redis. It
// returns false, and decides nothing, while the node does not know its cluster's users.
func (id *Identity) TryCertificate(ctx context.Context) (decided bool) {
	au, names := id.authority, id.offered
	if t := au.Users.Table(); t.Standing() != users.Unknown && CertificateAccount(t, names) == nil {
		au.SyncUsers(ctx) // another node may have just created the user
	}
	if id.RefreshUser(); id.table.Standing() == users.Unknown {
		return false
	}
	id.offered = nil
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
