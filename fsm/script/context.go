package script

import "github.com/raftkv/raftkv/resp"

// Context is one command that runs scripts or keeps them, at work.
type Context struct {
	Host   Host
	Runner *Runner
	Known  *Known
	Limits Limits
	// At is the index of the log entry.
	At uint64
	// ReadOnly says that the command runs as a read: nothing may change, not even Known.
	ReadOnly bool
	// Full says that the leader has no memory left for writes.
	Full bool
	// ClusterVersion is the version at the log entry. A read has none.
	ClusterVersion uint64
}

// Eval runs a script whose text is given.
func (c *Context) Eval(call Call, w *resp.Writer) error {
	text := call.What
	s := c.Known.FindText(text)
	var err error
	switch {
	case c.ReadOnly && s == nil:
		s, err = c.Runner.stranger(text)
	case !c.ReadOnly:
		s, err = c.Known.Learn(text, c.At)
	}
	if err != nil {
		return err
	}
	return c.script(s, call, w)
}

// ErrNoScript is what clients know to answer with EVAL.
const ErrNoScript resp.Error = "NOSCRIPT No matching script. Please use EVAL."

// EvalSHA runs a script whose hash is given.
func (c *Context) EvalSHA(call Call, w *resp.Writer) error {
	s := c.Known.Find(call.What)
	if s == nil {
		return ErrNoScript
	}
	if !c.ReadOnly {
		s.use(c.At)
	}
	return c.script(s, call, w)
}

func (c *Context) script(s *Script, call Call, w *resp.Writer) error {
	flags, err := c.admit(s.Flags, call.Flags)
	if err != nil {
		return err
	}
	call.Name, call.Flags = s.Name, flags
	code, err := c.Runner.code(s, c.ReadOnly)
	if err != nil {
		return err
	}
	c.Runner.useLimits(&c.Limits)
	return c.Runner.run(c.Host, code, call, w)
}

// admit says why a script or a function with these flags may not run, and returns those by
// which its commands are judged. NoWrites in asked says that the client's command only reads.
func (c *Context) admit(f, asked Flags) (Flags, error) {
	if f&Declared != 0 && f&NoWrites == 0 {
		if asked&NoWrites != 0 {
			return 0, resp.Error("ERR Can not execute a script with write flag using *_ro command.")
		}
		if c.Full && f&AllowOOM == 0 {
			return 0, resp.ErrOOM
		}
	}
	if c.ReadOnly {
		f |= NoWrites
	}
	return f | asked, nil
}
