//go:build linux

package workload

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// An httpConn is a persistent connection to a node's HTTP port. An http.Transport would repeat some requests by itself, and
// could still write a request after its caller has given up.
type httpConn struct {
	net.Conn
	reader *bufio.Reader
}

// An httpRequest is a request that can be sent to any node.
type httpRequest struct {
	method, path   string
	body           any    // encoded as JSON; nil for none
	idempotencyKey string // "" for none
}

// An httpResponse is a response with its decoded JSON body.
type httpResponse struct {
	status int
	header http.Header
	body   any
}

// field returns a field of the body, or nil.
func (r httpResponse) field(name string) any {
	object, _ := r.body.(map[string]any)
	return object[name]
}

// failure returns the error reply that has the meaning of an error status.
func (r httpResponse) failure() error {
	text := fmt.Sprint(r.field("error"))
	switch {
	case r.status == http.StatusServiceUnavailable, r.status == http.StatusInsufficientStorage && !strings.HasPrefix(text, "OOM"):
		return errorReply(fmt.Sprintf("TRYAGAIN status %d: %s", r.status, text))
	case r.status == http.StatusInternalServerError && r.field("outcome") == "unknown":
		return errorReply(unknown + text)
	}
	return errorReply(text)
}

// callHTTP posts one command, or a transaction from MULTI to EXEC, to the side's own node. The answer has only the last reply.
func (c *caller) callHTTP(ctx context.Context, commands [][]any) answer {
	ctx, cancel := context.WithTimeout(ctx, callTime+c.extra)
	defer cancel()
	request := httpRequest{method: http.MethodPost, path: "/", body: commands[0]}
	if c.calls++; len(commands) > 1 {
		request.path, request.body = "/multi-exec", commands[1:len(commands)-1]
	} else if c.calls%2 == 0 {
		request.path, request.body = "/pipeline", commands
	}
	before := c.written.Load()
	response, err := c.roundTrip(ctx, c.place.HTTP, request)
	reply := fromJSON(response.body)
	if replies, _ := reply.([]any); request.path == "/pipeline" && len(replies) == 1 {
		reply = replies[0]
	}
	if err == nil && response.status != http.StatusOK {
		err = response.failure()
	} else if err == nil {
		err, _ = reply.(error)
	}
	a := c.classify([]any{reply}, err, before)
	a.node = c.place.Names[c.place.HTTP]
	return a
}

// fromJSON converts the reply to a command into the types that go-redis returns in RESP2.
func fromJSON(v any) any {
	switch v := v.(type) {
	case float64:
		return int64(v)
	case []any:
		converted := make([]any, len(v))
		for i := range v {
			converted[i] = fromJSON(v[i])
		}
		return converted
	case map[string]any:
		if text, failed := v["error"].(string); failed {
			return errorReply(text)
		}
		return fromJSON(v["result"])
	}
	return v
}

// callKey sends a request for /key/ to the side's own node, and follows redirects. The only reply is the httpResponse.
func (c *caller) callKey(ctx context.Context, request httpRequest) answer {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	for addr, hop := c.place.HTTP, 1; ; hop++ {
		before := c.written.Load()
		response, err := c.roundTrip(ctx, addr, request)
		to, _ := url.Parse(response.header.Get("Location"))
		switch {
		case err != nil, response.status == http.StatusOK:
		case response.status == http.StatusNotFound && request.method == http.MethodGet:
		case response.status != http.StatusTemporaryRedirect || to == nil:
			err = response.failure()
		case hop == maxHops:
			err = errorReply("TRYAGAIN too many redirects")
		default:
			addr = to.Host
			continue
		}
		a := c.classify([]any{response}, err, before)
		a.node = c.place.Names[addr]
		return a
	}
}

// roundTrip sends a request once.
func (c *caller) roundTrip(ctx context.Context, addr string, request httpRequest) (httpResponse, error) {
	var body []byte
	if request.body != nil {
		body, _ = json.Marshal(request.body) // strings and numbers
	}
	r, err := http.NewRequest(request.method, "http://"+addr+request.path, bytes.NewReader(body)) // dial adds TLS
	if err != nil {
		return httpResponse{}, err
	}
	if c.place.Password != "" {
		r.SetBasicAuth(cmp.Or(c.place.User, "default"), c.place.Password)
	}
	if request.idempotencyKey != "" {
		r.Header.Set("Idempotency-Key", request.idempotencyKey)
	}
	if c.httpConns[addr] == nil {
		conn, err := c.dial(ctx, "", addr)
		if err != nil {
			return httpResponse{}, err
		}
		c.httpConns[addr] = &httpConn{conn, bufio.NewReader(conn)}
	}
	deadline := time.Now().Add(replyTime + c.extra)
	if limit, limited := ctx.Deadline(); limited && limit.Before(deadline) {
		deadline = limit
	}
	response, reusable, err := c.httpConns[addr].exchange(r, deadline)
	if !reusable {
		c.httpConns[addr].Close()
		delete(c.httpConns, addr)
	}
	return response, err
}

func (c *httpConn) exchange(r *http.Request, deadline time.Time) (response httpResponse, reusable bool, err error) {
	if err := c.SetDeadline(deadline); err != nil {
		return response, false, err
	}
	if err := r.Write(c); err != nil {
		return response, false, err
	}
	raw, err := http.ReadResponse(c.reader, r)
	if err != nil {
		return response, false, err
	}
	text, err := io.ReadAll(raw.Body)
	if err != nil {
		return response, false, err
	}
	response.status, response.header = raw.StatusCode, raw.Header
	if json.Unmarshal(text, &response.body) != nil {
		err = errorReply(fmt.Sprintf("status %d without JSON: %.100q", raw.StatusCode, text))
	}
	return response, !raw.Close, err
}

// httpKey reads, writes or deletes a register at /key/. Most writes have an idempotency key, and are retried until they get
// a response.
func (w *worker) httpKey(ctx context.Context, dice int) {
	if dice >= 90 && w.answered.idempotencyKey != "" {
		w.replay(ctx)
		return
	}
	op := check.Op{Workload: w.workload, Kind: check.Get, Key: w.keys.next(w.rnd), HTTP: true}
	request := httpRequest{method: http.MethodGet, path: "/key/" + url.PathEscape(op.Key)}
	switch {
	case dice < 30:
		op.Kind, op.Arg = check.Set, w.Token()
		request.method, request.body = http.MethodPut, map[string]string{"value": op.Arg}
	case dice < 45:
		op.Kind, request.method = check.Del, http.MethodDelete
	}
	send := func(ctx context.Context) answer { return w.caller.callKey(ctx, request) }
	op.Call = w.rec.History.Now()
	var a answer
	if op.Kind == check.Get || w.rnd.IntN(4) == 0 {
		a = send(ctx)
	} else {
		request.idempotencyKey = w.Token()
		if a = w.repeat(ctx, &op, w.rnd.IntN(4) == 0, send); a.outcome == check.OK && w.answered.idempotencyKey == "" {
			w.answered = answeredRequest{request, a.last().(httpResponse).body}
		}
	}
	w.finish(op, &a, func() check.Value {
		response := a.last().(httpResponse)
		if deleted, is := response.field("deleted").(bool); is {
			return check.IntValue(map[bool]int64{true: 1}[deleted])
		}
		return value(response.field("value"))
	})
}

// An answeredRequest is a write with an idempotency key, and the body of its response.
type answeredRequest struct {
	httpRequest
	response any
}

// replay sends a write again that was answered some operations ago, like a duplicate that was delayed. The history does not
// contain it, so any effect of it is a violation.
func (w *worker) replay(ctx context.Context) {
	a := w.caller.callKey(ctx, w.answered.httpRequest)
	if w.note(a.err); a.outcome != check.OK {
		return
	}
	r := a.last().(httpResponse)
	if r.header.Get("Idempotent-Replayed") != "true" || !reflect.DeepEqual(r.body, w.answered.response) {
		w.note(errorReply(fmt.Sprintf("a repeated %s did not get its first response", w.answered.method)))
	}
	w.answered = answeredRequest{}
}
