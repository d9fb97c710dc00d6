package users

import "slices"

// PasswordOverridden reports whether the log defines the default user without Options.Password.
func (u *Users) PasswordOverridden() bool {
	t := u.Table()
	return u.requirePass != nil && t.raw != denyAll && t.Logged(Default) && !slices.Contains(t.Default().Passwords(), *u.requirePass)
}
