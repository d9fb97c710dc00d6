package script

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"strings"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// redisTable builds the global table "redis".
func (r *Runner) redisTable(m *lua.Meter, api API) *lua.Table {
	t := lua.NewTable(m, 0, 32)
	for _, f := range []struct {
		name string
		run  lua.Native
	}{
		{"call", func(c *lua.Call) error { return r.command(c, true) }},
		{"pcall", func(c *lua.Call) error { return r.command(c, false) }},
		{"log", func(c *lua.Call) error { return r.log(c, api) }},
		{"setresp", r.setresp},
		{"sha1hex", r.sha1hex},
		{"error_reply", r.errorReply},
		{"status_reply", r.statusReply},
		{"set_repl", r.setRepl},
		{"replicate_commands", func(c *lua.Call) error { c.Push(lua.True); return nil }},
		{"breakpoint", func(c *lua.Call) error { c.Push(lua.False); return nil }},
		{"debug", func(c *lua.Call) error { return nil }},
		{"acl_check_cmd", r.aclCheck},
	} {
		t.SetString(f.name, lua.NewFunction(f.name, f.run))
	}
	for _, n := range []struct {
		name  string
		value float64
	}{
		{"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2}, {"LOG_WARNING", 3},
		{"REPL_NONE", 0}, {"REPL_AOF", 1}, {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2}, {"REPL_ALL", 3},
	} {
		t.SetString(n.name, lua.NumberOf(n.value))
	}
	for _, f := range api.versionFields() {
		t.SetString(f.name, f.value)
	}
	return t
}

const (
	// The cost in steps of calling a command, and of each argument.
	callCost     = 100
	argumentCost = 10
	// maxNumberLen is the maximum length of a formatted number.
	maxNumberLen = 32
	// maxLogLine is the length at which redis.log truncates, as in Redis.
	maxLogLine = 1024

	longArguments    = "the arguments of a command are longer than 512 MB together"
	errLongArguments = resp.Error("ERR " + longArguments)
)

// command implements redis.call, which raises errors, and redis.pcall, which returns them.
func (r *Runner) command(c *lua.Call, raise bool) error {
	defer r.dropBuffers()
	if err := r.arguments(c); err != nil {
		if r.limits.FatalArguments && errors.Is(err, errLongArguments) {
			return lua.LimitError(longArguments)
		}
		return rejectCommand(c, r.plainError(err.Error()), raise)
	}
	r.reply.Truncate(0)
	r.reply.Limit(r.limits.Memory / 2) // half the limit, because the script also gets a copy
	if err := c.Meter.InHost(func() error { return r.host.Call(c.Meter, r.args, r.flags, &r.reply) }); err != nil {
		if limit, is := err.(lua.LimitError); is {
			return limit
		}
		return rejectCommand(c, r.commandError(err.Error()), raise)
	}
	if r.reply.Over() {
		return c.Allocate(2 * r.limits.Memory)
	}
	reply := r.reply.Bytes()
	if err := chargeBuffer(c, len(reply)); err != nil {
		return err
	}
	value, _ := r.value(reply)
	if raise && reply[0] == '-' {
		return &lua.Error{Value: value}
	}
	c.Push(value)
	return nil
}

// chargeBuffer charges the script for the bytes of a command or reply. Small ones reuse the
// Runner's buffer, so they cost steps but no memory.
func chargeBuffer(c *lua.Call, bytes int) error {
	if bytes > maxRetainedBytes {
		if err := c.Allocate(bytes); err != nil {
			return err
		}
	}
	return c.Step(bytes / 16)
}

// rejectCommand raises or returns the error of a rejected command.
func rejectCommand(c *lua.Call, errValue lua.Value, raise bool) error {
	if err := c.Step(callCost); err != nil {
		return err
	}
	if raise {
		return &lua.Error{Value: errValue}
	}
	c.Push(errValue)
	return nil
}

// raise returns the error for a redis.* function to raise. Scripts see it as a table, like a
// command error.
func (r *Runner) raise(text string) error {
	return &lua.Error{Value: r.plainError("ERR " + text)}
}

// plainError returns the Lua table {err = text}.
func (r *Runner) plainError(text string) lua.Value {
	t := lua.NewTable(r.state.Meter, 0, 1)
	t.SetString("err", r.string([]byte(text)))
	return lua.TableOf(t)
}

// commandError is plainError for an error returned by a command.
func (r *Runner) commandError(text string) lua.Value {
	v := r.plainError(text)
	v.Table().SetString("ignore_error_stats_update", lua.True)
	return v
}

// arguments copies a call's arguments into r.args. It charges before copying, because a script can
// pass one long string thousands of times.
func (r *Runner) arguments(c *lua.Call) error {
	if c.Len() == 0 {
		return resp.Error("ERR Please specify at least one argument for this redis lib call")
	}
	size := 0
	for i := 1; i <= c.Len(); i++ {
		if s, ok := c.Arg(i).Text(); ok {
			size += len(s)
		} else if _, ok := c.Arg(i).Number(); ok {
			size += maxNumberLen
		} else {
			return resp.Error("ERR Lua redis lib command arguments must be strings or integers")
		}
	}
	chargedSize := size
	if size <= maxRetainedBytes && r.limits.CheapArguments {
		chargedSize /= 3
	}
	if err := chargeBuffer(c, chargedSize); err != nil {
		return err
	}
	if err := c.Step(callCost + argumentCost*c.Len()); err != nil {
		return err
	}
	if size > resp.MaxBulk { // reachable only with a raised memory limit
		return errLongArguments
	}
	args, text := r.args[:0], r.text[:0]
	if size > cap(text) {
		text = make([]byte, 0, size)
	}
	for i := 1; i <= c.Len(); i++ {
		start := len(text)
		if s, ok := c.Arg(i).Text(); ok {
			text = bigcopy.Append(text, s)
		} else {
			n, _ := c.Arg(i).Number()
			text = appendNumber(text, n)
		}
		args = append(args, text[start:len(text):len(text)])
	}
	r.args, r.text = args, text
	return nil
}

func (r *Runner) log(c *lua.Call, api API) error {
	if c.Len() < 2 {
		return r.raise("redis.log() requires two arguments or more.")
	}
	level, ok := c.Convert(c.Arg(1))
	if !ok {
		return r.raise("First argument must be a number (log level).")
	}
	n := toInt64(level)
	if n < 0 || n > 3 {
		if api == Redis72 {
			return r.raise("Invalid debug level.")
		}
		return r.raise("Invalid log level.")
	}
	var line []byte
	for i := 2; i <= c.Len() && len(line) < maxLogLine; i++ {
		if s, ok := c.Arg(i).ToString(); ok {
			line = append(append(line, s[:min(len(s), maxLogLine-len(line))]...), ' ')
		}
	}
	r.host.Log(int(n), string(line[:max(0, len(line)-1)]))
	return c.Step(callCost + c.Len())
}

func (r *Runner) setresp(c *lua.Call) error {
	if c.Len() != 1 {
		return r.raise("redis.setresp() requires one argument.")
	}
	n, _ := c.Convert(c.Arg(1))
	proto := toInt64(n)
	if proto != 2 && proto != 3 {
		return r.raise("RESP version must be 2 or 3.")
	}
	r.reply.SetProto(int(proto))
	return nil
}

func (r *Runner) sha1hex(c *lua.Call) error {
	if c.Len() != 1 {
		return r.raise("wrong number of arguments")
	}
	s, _ := c.Arg(1).ToString() // as in Redis, a non-string counts as empty
	if err := c.Step(len(s) / 8); err != nil {
		return err
	}
	h := sha1.New()
	for len(s) > 0 { // hash in chunks, because one large Write cannot be preempted
		n := min(len(s), bigcopy.Chunk)
		h.Write([]byte(s[:n]))
		s = s[n:]
	}
	c.Push(r.string(hex.AppendEncode(nil, h.Sum(nil))))
	return nil
}

func (r *Runner) errorReply(c *lua.Call) error {
	s, ok := c.Arg(1).Text()
	if c.Len() != 1 || !ok {
		c.Push(r.plainError("ERR wrong number or type of arguments"))
		return nil
	}
	if err := c.Step(len(s) / 16); err != nil {
		return err
	}
	s = strings.TrimPrefix(untilNUL(s), "-")
	code, text, ok := strings.Cut(s, " ")
	if !ok {
		code, text = "ERR", s
	}
	c.Push(r.plainError(code + " " + strings.Trim(text, "\r\n")))
	return nil
}

func (r *Runner) statusReply(c *lua.Call) error {
	if _, ok := c.Arg(1).Text(); c.Len() != 1 || !ok {
		c.Push(r.plainError("ERR wrong number or type of arguments"))
		return nil
	}
	t := lua.NewTable(r.state.Meter, 0, 1)
	t.SetString("ok", c.Arg(1))
	c.Push(lua.TableOf(t))
	return nil
}

// setRepl only validates its argument, because scripts are always replicated in full.
func (r *Runner) setRepl(c *lua.Call) error {
	if c.Len() != 1 {
		return r.raise("redis.set_repl() requires one argument.")
	}
	if n, _ := c.Convert(c.Arg(1)); toInt64(n)&^3 != 0 {
		return r.raise("Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	}
	return nil
}

func (r *Runner) aclCheck(c *lua.Call) error {
	defer r.dropBuffers()
	if err := r.arguments(c); err != nil {
		return &lua.Error{Value: r.plainError(err.Error())}
	}
	ok, known := r.host.Permits(r.args)
	if !known {
		return r.raise("Invalid command passed to redis.acl_check_cmd()")
	}
	c.Push(lua.BooleanOf(ok))
	return nil
}
