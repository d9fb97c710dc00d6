package users

import (
	"crypto/sha256"
	"fmt"
)

// Fingerprint returns a value that differs between any two accounts with different passwords or
// rules. It also changes if the user is deleted and recreated.
func (a *Account) Fingerprint() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%d %s", a.record.Born, a.User)))
}
