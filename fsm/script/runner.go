// Package script is Redis's API for scripts over the interpreter of package lua: redis.call and
// its relatives, the conversions between replies and Lua's values, the limits, and the scripts
// that a cluster knows. It knows no keyspace and no log: a Host runs the commands that scripts
// call.
package script

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
)

// chunkName is what errors call a script.
const chunkName = "@user_script"

// Host runs the commands of scripts: the Machine, in one place of the log or in one read.
type Host interface {
	// Call runs a command for a script with these flags and writes its reply. The script pays for
	// what the command costs besides its arguments and its reply. The error says why it did not
	// run: a resp.Error for the script, or a lua.Limit that ends it.
	Call(m *lua.Meter, args [][]byte, f Flags, w *resp.Writer) error
	// Permits says whether the client's user may run a command. known is false if there is
	// no such command.
	Permits(args [][]byte) (ok, known bool)
	// Log takes a line of redis.log. The levels are 0 to 3: debug, verbose, notice, warning.
	Log(level int, text string)
	// Seed is for the random numbers of the script.
	Seed() uint64
}

// Runner runs scripts and functions, one after the other, each with a Host of its own. Only
// one goroutine may use it at a time.
type Runner struct {
	// Limits, if not zero, replace those of the Context, for tests.
	Limits lua.Limits
	// Steps and Bytes are what the last run has taken: the same on all replicas.
	Steps, Bytes int

	state  *lua.State
	host   Host
	flags  Flags
	limits Limits

	// These are reused for each command that a script calls.
	reply resp.Writer
	args  [][]byte
	text  []byte

	strangers Known
	loaded    []*loading // libraries of functions; those loaded last are at the end
}

// Call is a script or a function that is about to run.
type Call struct {
	What       []byte // a script's text or hash, or a function's name, as the client gave it
	Name       string // for errors: a script's hash, a function's name
	Flags      Flags
	Keys, Args [][]byte
}

// run runs a script and writes what it returns. The error is a resp.Error with Redis's text, or
// a lua.Limit: then nothing that the script did may stay.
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

// code returns a script's compiled form. A read must not keep it in the script, because others
// read beside it.
func (r *Runner) code(s *Script, readOnly bool) (*lua.Proto, error) {
	if s.code != nil {
		return s.code, nil
	}
	if readOnly {
		t, err := r.stranger(s.Text)
		if err != nil {
			return nil, err
		}
		return t.code, nil
	}
	_, source, err := shebang(s.Text)
	if err == nil {
		s.code, err = compile(source)
	}
	return s.code, err
}

// mostStrangers is how many scripts a Runner keeps for reads.
const mostStrangers = 64

// stranger returns a script for a read: one that the cluster does not know, or that has no
// compiled form yet.
func (r *Runner) stranger(text []byte) (*Script, error) {
	if s := r.strangers.FindText(text); s != nil {
		return s, nil
	}
	if r.strangers.Len() >= mostStrangers {
		r.strangers.Flush()
	}
	return r.strangers.Learn(text, 0)
}

// begin prepares for a run.
func (r *Runner) begin(h Host, f Flags) {
	if r.state == nil || r.state.Changed() {
		r.state = r.newState()
	}
	r.state.Limit(r.limits.Limits)
	r.state.Meter.Random = h.Seed()
	r.host, r.flags = h, f
	r.reply.Reset(2)
}

// end writes the result of a run and forgets what it used.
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
	err = failure(c.Name, err)
	if _, bytes := r.state.Used(); bytes > keptBytes {
		r.state.Release()
	}
	return err
}

// dropBuffers forgets the memory of a command with long arguments or a long reply.
func (r *Runner) dropBuffers() {
	if cap(r.reply.Bytes()) > keptBytes {
		r.reply = *resp.NewWriter(r.reply.Proto(), nil)
	}
	if cap(r.text) > keptBytes {
		r.text, r.args = nil, nil
	}
}

// keptBytes is how much memory a Runner keeps for the next command or script.
const keptBytes = 64 << 10

// failure returns the error that the client sees.
func failure(name string, err error) error {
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
	text = cText(text)
	if raised.Source != "" {
		text += " script: " + name + ", on " + raised.Source + ":" + lua.FormatNumber(float64(raised.Line)) + "."
	}
	return resp.Error(text)
}

// tostring is Lua's function of that name for what scripts raise.
func tostring(v lua.Value) string {
	if s, ok := v.ToString(); ok {
		return s
	}
	switch v.Kind() {
	case lua.Nil:
		return "nil"
	case lua.Boolean:
		if v.Truth() {
			return "true"
		}
		return "false"
	}
	return v.Kind().String()
}
