// Package upstash runs Redis commands that arrive over HTTP in the protocol of Upstash's client. A command is a JSON array,
// and a reply is {"result": …} or {"error": …}, with the shapes of RESP2. The package knows nothing of connections, logins or
// origins, which the HTTP API has checked before.
package upstash

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/session"
)

// An Executor runs commands. *session.Local implements it.
type Executor interface {
	Run(ctx context.Context, b session.LocalBatch) error
}

// The paths, which all take POST.
const (
	pathCommand     = "/"
	pathPipeline    = "/pipeline"
	pathTransaction = "/multi-exec"
)

// Paths lists the paths for a message.
const Paths = pathCommand + ", " + pathPipeline + " and " + pathTransaction

// Handles reports whether r is meant for this package.
func Handles(r *http.Request) bool {
	path := r.URL.Path
	return r.Method == http.MethodPost && (path == pathCommand || path == pathPipeline || path == pathTransaction)
}

// A Request is an authenticated request for which Handles is true.
type Request struct {
	*http.Request
	User  string
	Level api.Level
	Body  []byte // Serve overwrites it
	// ReserveArgs returns an error unless the node has the memory for n arguments.
	ReserveArgs func(n int) error
}

// errNoReply stands for the reply of a command whose session has ended.
const errNoReply resp.Error = "UNKNOWN the request was interrupted by a timeout, a shutdown or a change to its user"

// Serve runs the commands of r, and writes the response. The client repeats a request whose connection fails, so Serve
// answers every request, even if the outcome is unknown.
func Serve(w http.ResponseWriter, r Request, e Executor) {
	out := &response{w: w, encoder: encoder{Writer: bufio.NewWriter(w)}}
	defer out.Flush() // the client is gone if this fails
	encoding := r.Header.Get("Upstash-Encoding")
	if out.base64 = strings.EqualFold(encoding, "base64"); !out.base64 && encoding != "" {
		out.fail("ERR Upstash-Encoding must be base64")
		return
	}
	if format := r.Header.Get("Upstash-Response-Format"); format != "" && !strings.EqualFold(format, "json") {
		out.fail("ERR Upstash-Response-Format must be json")
		return
	}
	commands, count, err := parse(r.Body, r.URL.Path != pathCommand)
	if err != nil {
		out.fail(resp.Error("ERR " + err.Error()))
		return
	}
	if len(r.Body) > smallBody {
		if err := r.ReserveArgs(peakArgs(r.Body, r.URL.Path)); err != nil {
			out.fail(resp.Error("TRYAGAIN " + err.Error()))
			return
		}
	}
	b := session.LocalBatch{User: r.User, Level: r.Level, Commands: commands, Restrict: restrict}
	switch r.URL.Path {
	case pathCommand:
		b.Emit = out.command
	case pathPipeline:
		b.Emit = out.pipeline
	case pathTransaction:
		b.Emit, b.Atomic = out.transaction, true
	}
	failure, _ := errors.AsType[resp.Error](e.Run(r.Context(), b))
	out.end(count, cmp.Or(failure, errNoReply))
}

// A response is the answer to one request.
type response struct {
	encoder
	w       http.ResponseWriter
	started bool
	list    bool // a pipeline's array is open
	replies int  // in that array
}

func (r *response) start(status int) {
	h := r.w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	switch status {
	case http.StatusServiceUnavailable:
		h.Set("Retry-After", "1")
	case http.StatusUnauthorized:
		h.Set("WWW-Authenticate", `Basic realm="raftkv"`)
	}
	r.w.WriteHeader(status)
	r.started = true
}

// fail answers the whole request with an error. The error's code selects the HTTP status, as on the other routes, so e
// must come from the server and not from a script.
func (r *response) fail(e resp.Error) {
	status := http.StatusBadRequest
	switch code, _, _ := strings.Cut(strings.TrimPrefix(string(e), execAbortPrefix), " "); code {
	case "NOAUTH":
		status = http.StatusUnauthorized
	case "NOPERM":
		status = http.StatusForbidden
	case "UNKNOWN":
		status = http.StatusInternalServerError
	case "CLUSTERDOWN", "TRYAGAIN", "LOADING":
		status = http.StatusServiceUnavailable
	case "OOM", "MISCONF":
		status = http.StatusInsufficientStorage
	}
	r.start(status)
	r.error([]byte(e))
}

const execAbortPrefix = "EXECABORT Transaction discarded because of: "

// failed answers the request with reply and returns true, if that is an error. It also returns true if there is no reply.
func (r *response) failed(reply []byte) bool {
	if len(reply) > 0 && reply[0] == '-' {
		text, _ := cutLine(reply)
		r.fail(resp.Error(text))
	}
	return len(reply) == 0 || reply[0] == '-'
}

// command answers a single command. An error that a script returns always gets status 400. A script can write and then
// return any code, such as TRYAGAIN, whose status would wrongly tell the client that nothing happened.
func (r *response) command(reply []byte, scriptError bool) error {
	if scriptError && len(reply) > 0 {
		r.start(http.StatusBadRequest)
		r.reply(reply)
	} else if !r.failed(reply) {
		r.start(http.StatusOK)
		r.reply(reply)
	}
	return nil
}

// transaction answers a transaction. The errors of its scripts are elements of the reply, and do not affect the status.
func (r *response) transaction(reply []byte, _ bool) error {
	if r.failed(reply) {
		return nil
	}
	r.start(http.StatusOK)
	r.elements(reply, r.reply)
	return nil
}

// pipeline adds replies to the array. The status is 200 whatever they are.
func (r *response) pipeline(replies []byte, _ bool) error {
	if !r.list {
		r.start(http.StatusOK)
		r.list = true
		r.text("[")
	}
	for len(replies) > 0 {
		r.separate()
		replies = r.reply(replies)
	}
	_, err := r.Write(nil) // returns any earlier error
	return err
}

func (r *response) separate() {
	if r.replies++; r.replies > 1 {
		r.text(",")
	}
}

// end completes the response to count commands. Those without a reply get the given error.
func (r *response) end(count int, failure resp.Error) {
	switch {
	case !r.started:
		r.fail(failure)
	case r.list:
		for r.replies < count {
			r.separate()
			r.error([]byte(failure))
		}
		r.text("]")
	}
}
