package router

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

// retry is the condition under which a request that had no effect is sent again.
type retry uint8

const (
	always      retry = iota // until its deadline
	anotherNode              // if the group is now served by another node
	reconnect                // like always, because its session has ended
)

// maxRetryPause limits the growing pause between the rounds of retries.
const maxRetryPause = 50 * time.Millisecond

var errMoved error = &api.SlotDownError{Reason: "The groups do not agree yet on the owner of the slot"}

// refused handles an error that the routed session has produced.
func (r *request) refused(line []byte) {
	text := string(bytes.TrimSpace(line[1:]))
	code, rest, _ := strings.Cut(text, " ")
	switch code {
	case "MOVED":
		_, r.group, _ = strings.Cut(rest, " ")
		r.retry, r.err = always, errMoved
	case "CLUSTERDOWN":
		r.retry, r.err = anotherNode, &api.SlotDownError{Reason: rest + " (group " + r.group + ")"}
	case "TRYAGAIN", "LOADING", "MISCONF":
		r.retry, r.err = anotherNode, resp.Error(text)
	case "MUSTBLOCK":
		r.finish(nil, ErrMustBlock)
	case "UNKNOWN":
		r.finish(nil, &api.UnavailableError{Err: api.ErrUnknownOutcome, Cause: "group " + r.group + " has not confirmed it"})
	default: // such as NOPERM or OOM, after which Redis runs the rest of a pipeline
		r.finish([]byte("-"+text+"\r\n"), nil)
		r.call.rejected = true
	}
}

// lost handles the end of the stream before the reply.
func (r *request) lost(cause error) {
	if r.call.writes && !errors.Is(cause, errGoodbye) && !faults.On(faults.RouteTwice) {
		r.finish(nil, &api.UnavailableError{Err: api.ErrUnknownOutcome, Cause: "the connection to group " + r.group + " was lost"})
		return
	}
	r.retry, r.err = reconnect, errUnreachable(r.group)
}

func errUnreachable(group string) error {
	return &api.SlotDownError{Reason: "No node of group " + group + " answers"}
}

// resend runs one round of retries. No replies may be outstanding.
func (c *Client) resend(ctx context.Context) {
	if slices.ContainsFunc(c.requests, func(r *request) bool { return !r.done && r.err == errMoved }) {
		c.visits.moved()
	}
	c.failOvertaken()
	c.pause()
	if c.rounds++; c.rounds > 1 {
		sleep.For(ctx, min(time.Millisecond<<min(c.rounds, 8), maxRetryPause))
	}
	var again []*request
	failed, replaced := make(map[int]error), make(map[*tunnel.Link]bool)
	for _, r := range c.requests {
		if !r.done {
			if err := failed[r.slot]; err != nil && r.slot >= 0 {
				r.finish(nil, notRun(err, r.err))
			} else if c.mayRetry(ctx, r, replaced) {
				again = append(again, r)
			} else {
				r.finish(nil, r.err)
			}
		}
		if r.done && r.err != nil {
			failed[r.slot] = r.err
		}
	}
	if faults.On(faults.RouteReversed) {
		slices.Reverse(again)
	}
	c.router.stats.resent.Add(int64(len(again)))
	c.start(ctx, again)
}

// notRun returns the error for a request that was refused with own, after an earlier one has failed with cause.
func notRun(cause, own error) error {
	if errors.Is(cause, api.ErrUnknownOutcome) {
		return own
	}
	return cause
}

// failOvertaken makes a refusal final if a later request for the same slot may have run, since a retry would then
// change their order. Routed sessions keep refusing a slot, so this is only a safeguard.
func (c *Client) failOvertaken() {
	ran := make(map[int]bool)
	for _, r := range slices.Backward(c.requests) {
		switch {
		case r.slot < 0:
		case r.done && r.mayHaveRun():
			ran[r.slot] = true
		case !r.done && ran[r.slot]:
			r.finish(nil, r.err)
		}
	}
}

func (r *request) mayHaveRun() bool { return r.err == nil || errors.Is(r.err, api.ErrUnknownOutcome) }

// mayRetry reports whether a refused request is worth sending again. replaced caches the verdicts on the links.
func (c *Client) mayRetry(ctx context.Context, r *request, replaced map[*tunnel.Link]bool) bool {
	if ctx.Err() != nil {
		r.err = ctx.Err()
		return false
	}
	if r.deadline.IsZero() {
		r.deadline = time.Now().Add(c.router.Wait)
	}
	if time.Now().After(r.deadline) {
		return false
	}
	if r.retry == reconnect && c.rounds > 1 { // a new session has ended too, as it does during a shutdown
		c.router.reportFailure(r.group, r.link)
	}
	if r.retry != anotherNode {
		return true
	}
	if _, known := replaced[r.link]; !known {
		replaced[r.link] = c.router.replaces(ctx, r.group, r.link)
	}
	return replaced[r.link]
}
