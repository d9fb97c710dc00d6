package script

import "github.com/raftkv/raftkv/resp"

// Context is the environment of one scripting command.
type Context struct {
	Host   Host
	Runner *Runner
	Cache  *Cache
	// Unlogged is nil unless the command runs outside the log.
	Unlogged Unlogged
	Limits   Limits
	// Index is the index of the log entry.
	Index uint64
	// ReadOnly is set if the command runs as a read. It must then not modify anything, including
	// Cache.
	ReadOnly bool
	// Full is set if the keyspace exceeds maxmemory and nothing can be evicted.
	Full bool
	// Repeatable makes a change to the libraries succeed if it is already in force. Cluster clients send such a
	// change to every group.
	Repeatable bool
	// ClusterVersion is the cluster version in effect.
	ClusterVersion uint64
}

// Unlogged holds the sources of the scripts that reads on this node have run and that the replicated cache lacks. A
// follower cannot add to that cache, but a client expects EVALSHA_RO to work after EVAL_RO. The contents differ between
// nodes, so no log entry may use them. In both methods, k is the replicated cache as the read sees it.
type Unlogged interface {
	// Add keeps the source of s at most until the next SCRIPT FLUSH.
	Add(k Registry, s *Script)
	// Find returns the source with the given SHA-1.
	Find(k Registry, name []byte) (text []byte, ok bool)
}

// Eval runs the script whose source is call.Script.
func (c *Context) Eval(call Call, w *resp.Writer) error {
	text := call.Script
	s := c.Cache.FindText(text)
	var err error
	if s == nil {
		err = c.checkFlags(text)
	}
	switch {
	case err != nil:
	case c.ReadOnly && s == nil:
		if s, err = c.Runner.localScript(text, c.Limits.Meter); err == nil && c.Unlogged != nil {
			c.Unlogged.Add(c.Cache.Registry, s)
		}
	case !c.ReadOnly:
		s, err = c.Cache.Add(text, c.Index, c.Limits.Meter)
	}
	if err != nil {
		return err
	}
	return c.script(s, call, w)
}

// Load adds a script to the cache for SCRIPT LOAD.
func (c *Context) Load(text []byte) (*Script, error) {
	if err := c.checkFlags(text); err != nil {
		return nil, err
	}
	return c.Cache.Load(text, c.Limits.Meter)
}

// checkFlags refuses a script with a flag that the cluster version lacks. The cache accepts all flags.
func (c *Context) checkFlags(text []byte) (err error) {
	if len(text) <= MaxSource { // the error for the size comes first
		_, _, err = parseShebangAt(c.ClusterVersion, text)
	}
	return err
}

// ErrNoScript tells clients to retry with EVAL.
const ErrNoScript resp.Error = "NOSCRIPT No matching script. Please use EVAL."

// EvalSHA runs the script whose SHA-1 is call.Script.
func (c *Context) EvalSHA(call Call, w *resp.Writer) error {
	s := c.Cache.Find(call.Script)
	if s == nil && c.Unlogged != nil {
		if text, ok := c.Unlogged.Find(c.Cache.Registry, call.Script); ok {
			call.Script = text
			return c.Eval(call, w)
		}
	}
	if s == nil {
		return ErrNoScript
	}
	if !c.ReadOnly {
		c.Cache.use(s, c.Index)
	}
	return c.script(s, call, w)
}

func (c *Context) script(s *Script, call Call, w *resp.Writer) error {
	flags, err := c.admit(s.Flags, call.Flags)
	if err != nil {
		return err
	}
	call.Name, call.Flags = s.Name, flags
	code, err := c.Runner.code(s, c.ReadOnly, c.Limits.Meter)
	if err != nil {
		return err
	}
	c.Runner.useLimits(&c.Limits)
	c.Runner.useAPI(APIOf(c.ClusterVersion))
	return c.Runner.run(c.Host, code, call, w)
}

// admit checks whether a script or function with flags f may run, and returns the flags that apply
// to its commands. callFlags includes NoWrites for EVAL_RO, EVALSHA_RO and FCALL_RO.
func (c *Context) admit(f, callFlags Flags) (Flags, error) {
	if f&Declared != 0 && f&NoWrites == 0 {
		if callFlags&NoWrites != 0 {
			return 0, resp.Error("ERR Can not execute a script with write flag using *_ro command.")
		}
		if c.Full && f&AllowOOM == 0 {
			return 0, resp.ErrOOM
		}
	}
	if c.ReadOnly {
		f |= NoWrites
	}
	return f | callFlags, nil
}
