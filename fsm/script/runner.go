// Package script implements Redis's scripting API on top of package lua: the redis.* functions,
// conversion between replies and Lua values, limits, the script cache and function libraries. It
// knows nothing of the keyspace or the log: a Host runs the commands that scripts call.
package script

import (
	"errors"
	"strconv"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// chunkName is the script's name in error messages.
const chunkName = "@user_script"

// Host runs the commands that a script calls.
type Host interface {
	// Call runs a command for a script with flags f and writes its reply. It charges m for the
	// command's work, but not for the arguments or the reply. If the command did not run, the error
	// is a resp.Error for the script or a lua.LimitError that aborts it.
	Call(m *lua.Meter, args [][]byte, f Flags, w *resp.Writer) error
	// Permits reports whether the user may run a command. known is false if the command does not
	// exist.
	Permits(args [][]byte) (ok, known bool)
	// Log receives a redis.log line. The levels are 0 to 3: debug, verbose, notice and warning.
	Log(level int, text string)
	// Seed returns the seed for the script's random numbers.
	Seed() uint64
}

// Runner runs scripts and functions, one at a time. It is not safe for concurrent use.
type Runner struct {
	// Limits, if not zero, overrides the Context's limits in tests.
	Limits lua.Limits
	// Steps and Bytes are the usage of the last run, which is equal on all replicas.
	Steps, Bytes int
	// Failure is the text of the error that the last run raised or returned. It is empty if a limit ended the run.
	Failure string

	state  *lua.State
	api    API // of the state for scripts
	host   Host
	flags  Flags
	limits Limits

	// These are reused for each command that a script calls.
	reply resp.Writer
	args  [][]byte
	text  []byte

	local  Cache
	loaded instances
}

// Call is an invocation of a script or function.
type Call struct {
	Script     []byte // script source, SHA-1 or function name, as sent by the client
	Name       string // SHA-1 or function name, for error messages
	Flags      Flags
	Keys, Args [][]byte
}

// run runs a script and writes its result. The error is a resp.Error with Redis's text, or a
// lua.LimitError, after which the caller must roll back the script's writes.
func (r *Runner) run(h Host, code *lua.Proto, c Call, w *resp.Writer) error {
	r.begin(h, c.Flags)
	keys, err := r.state.Meter.List(c.Keys)
	r.state.Globals.SetString("KEYS", keys)
	if err == nil {
		keys, err = r.state.Meter.List(c.Args)
		r.state.Globals.SetString("ARGV", keys)
	}
	var results []lua.Value
	if err == nil {
		results, err = r.state.Run(code)
	}
	return r.end(c, results, err, w)
}

// code returns the compiled form of s. Reads run concurrently, so a read does not cache the result
// in s.
func (r *Runner) code(s *Script, readOnly bool, m *workmem.Meter) (*lua.Proto, error) {
	// A replica that has loaded s from a snapshot has to compile it now. All replicas must reach the same result, so
	// those that already have the code check the memory too.
	if !readOnly && s.compileBytes > workmem.Ordinary && int64(s.compileBytes) > m.Parsing().Allowance() {
		return nil, resp.ErrWorkingMemory
	}
	if s.code != nil {
		return s.code, nil
	}
	if readOnly {
		t, err := r.localScript(s.Text, m)
		if err != nil {
			return nil, err
		}
		return t.code, nil
	}
	if s.lateCode != nil {
		return s.lateCode, nil
	}
	m.MakeRoom(int64(s.compileBytes))
	_, source, err := parseShebang(s.Text)
	if err == nil {
		s.lateCode, err = compile(source)
	}
	return s.lateCode, err
}

// These cap the scripts that a Runner caches for reads.
const maxLocalScripts, maxLocalMemory = 64, 4 << 20

// localScript returns a compiled script from the Runner's private cache. Reads use it for scripts
// that the replicated cache lacks or has not compiled.
func (r *Runner) localScript(text []byte, m *workmem.Meter) (*Script, error) {
	if s := r.local.FindText(text); s != nil {
		return s, nil
	}
	if r.local.Len() >= maxLocalScripts || r.local.Memory() > maxLocalMemory {
		r.local.Flush()
	}
	return r.local.Add(text, 0, m)
}

// useAPI selects the API of later scripts.
func (r *Runner) useAPI(api API) {
	if r.api != api {
		r.api, r.state = api, nil
	}
}

func (r *Runner) begin(h Host, f Flags) {
	if r.state == nil || r.state.Changed() {
		r.state = r.newState(r.api)
	}
	r.state.SetLimits(r.limits.Limits)
	r.state.Meter.Random = h.Seed()
	r.host, r.flags, r.Failure = h, f, ""
	r.reply.Reset(2)
}

// end writes the result of a run and releases its memory.
func (r *Runner) end(c Call, results []lua.Value, err error, w *resp.Writer) error {
	if err == nil {
		var result lua.Value
		if len(results) > 0 {
			result = results[0]
		}
		err = r.write(w, result)
	}
	r.host = nil
	r.Steps, r.Bytes = r.state.Used()
	r.dropBuffers()
	if err = clientError(c.Name, err); err != nil {
		raised, _ := err.(resp.Error)
		r.Failure = string(raised)
	}
	if _, bytes := r.state.Used(); bytes > maxRetainedBytes {
		r.state.Release()
	}
	return err
}

// dropBuffers releases oversized argument and reply buffers.
func (r *Runner) dropBuffers() {
	if cap(r.reply.Bytes()) > maxRetainedBytes {
		r.reply = *resp.NewWriter(r.reply.Proto(), nil)
	}
	if cap(r.text) > maxRetainedBytes {
		r.text, r.args = nil, nil
	}
}

// maxRetainedBytes caps the buffers that a Runner retains between commands.
const maxRetainedBytes = 64 << 10

// clientError converts a Lua error to the reply that the client sees.
func clientError(name string, err error) error {
	raised, ok := errors.AsType[*lua.Error](err)
	if !ok {
		return err
	}
	text := "ERR " + tostring(raised.Value)
	if t := raised.Value.Table(); t != nil {
		if text, _ = t.GetString("err").ToString(); text == "" {
			text = "ERR unknown error" // Redis would crash
		}
	}
	text = untilNUL(text)
	if raised.Source != "" {
		text += " script: " + name + ", on " + raised.Source + ":" + lua.FormatNumber(float64(raised.Line)) + "."
	}
	return resp.Error(text)
}

// tostring formats a raised value like Lua's tostring.
func tostring(v lua.Value) string {
	if s, ok := v.ToString(); ok {
		return s
	}
	switch v.Kind() {
	case lua.Nil:
		return "nil"
	case lua.Boolean:
		return strconv.FormatBool(v.Truth())
	}
	return v.Kind().String()
}
