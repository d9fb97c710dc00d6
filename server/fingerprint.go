package server

// Fingerprint returns a value that changes with the user's passwords and rules, or "" if there is no
// such user. passwordless reports whether the user accepts any password.
func (s *Server) Fingerprint(user string) (fingerprint string, passwordless bool) {
	a := s.shared.Users.Table().Get(user)
	if a == nil {
		return "", false
	}
	return a.Fingerprint(), a.NoPass()
}
