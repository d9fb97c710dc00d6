// Package admin is the connection that raftkv status, top, members, group and upgrade use. It fetches a cluster's
// diagnosis, also from older releases, and moves to another member if its node stops answering. It
// does not format anything.
package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/resp"
)

// QueryTimeout bounds a connection attempt or a query. A diagnosis takes two seconds during a
// partition.
const QueryTimeout = 5 * time.Second

// ErrNoAnswer matches the errors of a node that cannot be reached or does not reply, as opposed to
// a node that refuses the client.
var ErrNoAnswer = errors.New("no answer")

type noAnswerError struct{ error }

func (noAnswerError) Is(target error) bool { return target == ErrNoAnswer }

// A Session is a connection to one member at a time. It is not safe for concurrent use.
type Session struct {
	// ConnectTimeout bounds a connection attempt and its login; 0 means QueryTimeout.
	ConnectTimeout time.Duration

	seed client.Address
	// nodes lists the seed and the other members of the last report. The first is the current node.
	nodes []client.Address
	conn  *client.Conn // to nodes[0]; nil if not connected
}

// NewSession returns a session that starts at the given node. It connects on first use.
func NewSession(seed client.Address) *Session {
	return &Session{seed: seed, nodes: []client.Address{seed}}
}

// Close closes the current connection. A later call reconnects.
func (s *Session) Close() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// MoveTo makes the member with the given RESP address the current node.
func (s *Session) MoveTo(addr string) {
	s.Close()
	s.nodes = slices.Insert(s.nodes, 0, s.member(addr))
}

// Do runs a command on the current node, once. An error reply is returned as a resp.Error.
func (s *Session) Do(ctx context.Context, timeout time.Duration, words ...string) (resp.Value, error) {
	if err := s.connect(ctx); err != nil {
		return resp.Value{}, err
	}
	defer context.AfterFunc(ctx, s.conn.Close)()
	s.conn.SetTimeout(timeout)
	v, err := s.conn.Do(words...)
	if err != nil && client.Code(err) == "" {
		s.Close()
		return v, s.classify(ctx, err)
	}
	return v, err
}

// Query runs a command whose reply is JSON, and decodes it into v.
func (s *Session) Query(ctx context.Context, v any, words ...string) error {
	reply, err := s.Do(ctx, QueryTimeout, words...)
	if err != nil {
		return err
	}
	return json.Unmarshal(reply.Str, v)
}

// Report returns the current node's diagnosis. If that fails, it tries the other members that it
// knows from the last report, and stays with the first that answers.
func (s *Session) Report(ctx context.Context) (*Report, error) {
	var first error
	for range s.nodes {
		r, err := s.fetch(ctx)
		if err == nil {
			s.learn(r)
			return r, nil
		}
		s.Close()
		first, s.nodes = cmp.Or(first, err), append(s.nodes[1:], s.nodes[0])
	}
	return nil, first
}

// learn replaces the fallback nodes with the members in r, those that are up first.
func (s *Session) learn(r *Report) {
	s.nodes = s.nodes[:1]
	add := func(a client.Address) {
		if !slices.ContainsFunc(s.nodes, func(b client.Address) bool { return a.Host == b.Host }) {
			s.nodes = append(s.nodes, a)
		}
	}
	for _, up := range []bool{true, false} {
		for _, m := range r.Members {
			if m.Up == up && m.RESP != "" {
				add(s.member(m.RESP))
			}
		}
	}
	add(s.seed) // may be a load balancer, and the only address that this machine can reach
}

func (s *Session) member(addr string) client.Address {
	a := s.seed.At(addr)
	a.Aliases.Seed, _, _ = net.SplitHostPort(s.seed.Host) // empty for a Unix socket
	return a
}

func (s *Session) connect(ctx context.Context) error {
	if s.conn != nil {
		return nil
	}
	// The connection lives as long as the context of its dial, so that context is canceled only to
	// abort the attempt.
	lifetime, abort := context.WithCancel(context.Background())
	attempt, cancel := context.WithTimeout(ctx, cmp.Or(s.ConnectTimeout, QueryTimeout))
	defer cancel()
	defer context.AfterFunc(attempt, abort)()
	conn, err := client.Dial(lifetime, s.nodes[0])
	if err != nil && attempt.Err() != nil {
		err = attempt.Err()
	}
	if err != nil {
		return s.classify(ctx, err)
	}
	s.conn = conn
	return nil
}

// classify marks the errors that mean no answer. TLS alerts and error replies are answers.
func (s *Session) classify(ctx context.Context, err error) error {
	prefix := "no answer from " + s.nodes[0].String()
	op, isSocket := errors.AsType[*net.OpError](err)
	netErr, isNet := errors.AsType[net.Error](err)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case isNet && netErr.Timeout():
		return noAnswerError{errors.New(prefix + ": timed out")}
	case isSocket && !strings.HasSuffix(op.Op, " error"): // crypto/tls reports "remote error" and "local error"
		return noAnswerError{errors.New(prefix + ": " + op.Err.Error())}
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return noAnswerError{errors.New(prefix + ": connection closed")}
	}
	return err
}
