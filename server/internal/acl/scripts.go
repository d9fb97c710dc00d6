package acl

// DenyInScripts keeps the scripts of all users from running the named commands, whatever their
// rules. It affects only Encoded, and only for users created afterwards. It must be called before c
// is used concurrently.
func (c *Commands) DenyInScripts(names []string) {
	for _, name := range names {
		if i, ok := c.byName[name]; ok {
			c.each(i, func(i int) { c.noScript = append(c.noScript, i) })
		}
	}
}

// encode returns the permissions of u's scripts, encoded for a log entry.
func (u *User) encode() []byte {
	if len(u.commands.noScript) == 0 {
		return u.Permissions().Encode()
	}
	restricted := u.compiled
	restricted.Selectors = nil
	for _, s := range u.selectors {
		s = s.clone()
		s.granted = s.granted.clone()
		for _, i := range u.commands.noScript {
			s.put(i, false)
		}
		restricted.Selectors = append(restricted.Selectors, s.compile(u.commands))
	}
	return restricted.Encode()
}
