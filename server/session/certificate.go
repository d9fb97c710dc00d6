package session

import (
	"context"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/users"
)

// presentCertificate logs the client in as the user that its certificate names, if tls-auth-clients-user says so.
func (s *Session) presentCertificate() {
	if c := auth.ReadCertificate(s.nc, *s.shared.Settings.CertificateUser.Load()); c != nil {
		s.OfferCertificate(c)
		s.TryCertificate(s.ctx)
	}
}

// retryCertificate continues a login that waits for the node to learn its users. It reports whether the current command
// may proceed, and has answered it otherwise.
func (s *Session) retryCertificate(decl *spec.Command) bool {
	s.batch.Flush()
	if s.UserTable().Standing() == users.Unknown && s.batch.Refusal == nil && !auth.IsHarmless(decl) && s.NeedsPassword() {
		s.Block(func(ctx context.Context) { _ = s.shared.Auth.Confirm(ctx) }) // the standing shows the result
	}
	if s.TryCertificate(s.ctx) || decl.Flags&spec.NoAuth != 0 || !s.NeedsPassword() {
		return true // checkStanding refuses what the default user must not do
	}
	s.batch.Refusal = auth.StandingError(s.UserTable()) // clients retry after this error, but not after NOAUTH
	s.refuse(decl, s.batch.Refusal)
	return false
}
