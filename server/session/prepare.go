package session

import "github.com/raftkv/raftkv/resp/spec"

// A Preparation is the work that the client's node does for a data command whose declaration is
// marked Prepared. Its functions run after the command is authorized, and an error is the command's
// reply. decl and args include a prefix such as RAFT.ONCE.
type Preparation struct {
	Name string // of the data command
	// Before runs before the command is routed. It may wait.
	Before func(s *Session, decl *spec.Command, args [][]byte) error
	// AtHome, if set, is called for a command that changes what the home group keeps for all groups,
	// even if there is only one group. A non-nil result runs in place of the command.
	AtHome func(s *Session, decl *spec.Command, args [][]byte) (Handler, error)
}

// Prepare registers preparations. Every Prepared command needs one before the first session.
func (sh *Shared) Prepare(list []Preparation) {
	sh.preparations = make(map[string]Preparation, len(list))
	for _, p := range list {
		sh.preparations[p.Name] = p
	}
}

// runPreparation is apart from prepare so that the compiler inlines the check for other commands.
func (s *Session) runPreparation(c *call) outcome {
	if c.decl.FieldsetAt != 0 {
		return s.resolveFieldset(c)
	}
	if err := s.shared.preparations[c.decl.Name].Before(s, c.decl, c.args); err != nil {
		return s.fail(c, err)
	}
	return proceed
}
