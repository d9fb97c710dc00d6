package clusterwide

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/session"
)

// Messages of repeatTopic as released binaries encode them. They must stay readable.
const (
	releasedRequest  = "+\x7f\x03\x01\x01\frequest[int]\x01\xff\x80\x00\x01\x02\x01\x04From\x01\f\x00\x01\x04Body\x01\x04\x00\x00\x00\t\xff\x80\x01\x02n2\x01\x06\x00"      // 3, from n2
	releasedResponse = "4\xff\x81\x03\x01\x01\x10response[string]\x01\xff\x82\x00\x01\x02\x01\bTooLarge\x01\x02\x00\x01\x04Body\x01\f\x00\x00\x00\b\xff\x82\x02\x03xxx\x00" // "xxx"
	releasedTooLarge = "4\xff\x81\x03\x01\x01\x10response[string]\x01\xff\x82\x00\x01\x02\x01\bTooLarge\x01\x02\x00\x01\x04Body\x01\f\x00\x00\x00\x05\xff\x82\x01\x01\x00"
)

var repeatTopic = topic[int, string]{"repeat", func(_ *Service, n int) string { return strings.Repeat("x", n) }}

// fakeQueries records the handler and the last request, and gives a fixed answer.
type fakeQueries struct {
	api.Queries
	handler api.QueryHandler
	sent    []byte
	answer  api.Answer
}

func (q *fakeQueries) Handle(_ string, h api.QueryHandler) { q.handler = h }

func (q *fakeQueries) AskLive(ctx context.Context, _ string, request []byte) []api.Answer {
	q.sent = request
	own, err := q.handler(ctx, request)
	return []api.Answer{{Node: "n1", Body: own, Err: err}, q.answer}
}

func newFakeService() (*Service, *fakeQueries) {
	q, s := new(fakeQueries), &Service{sh: new(session.Shared)}
	s.sh.NodeID, s.sh.Queries = "n1", q
	repeatTopic.register(s)
	return s, q
}

// checkGob compares messages by their fields, because gob numbers types in the order in which a
// process first uses them.
func checkGob[T comparable](t *testing.T, message []byte, want T) {
	t.Helper()
	var got T
	if err := gob.NewDecoder(bytes.NewReader(message)).Decode(&got); err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestGather(t *testing.T) {
	type wireRequest struct {
		From string
		Body int
	}
	for _, tt := range []struct {
		body    string
		err     error
		answers []string
		failure string
	}{
		{releasedResponse, nil, []string{"x", "xxx"}, "<nil>"},
		{releasedTooLarge, nil, []string{"x"}, string(errTooLarge)},
		{"", nil, []string{"x"}, "decode a query: EOF"},
		{"", api.ErrMemberDown, []string{"x"}, "<nil>"},
		{"", api.ErrUnknownTopic, []string{"x"}, (&UnconfirmedError{"n2", api.ErrUnknownTopic}).Error()},
		{"", context.DeadlineExceeded, []string{"x"}, (&UnconfirmedError{"n2", errTimeout}).Error()},
	} {
		s, q := newFakeService()
		q.answer = api.Answer{Node: "n2", Body: []byte(tt.body), Err: tt.err}
		g := repeatTopic.gather(s.View(t.Context(), true), 1)
		if !slices.Equal(g.answers, tt.answers) || fmt.Sprint(g.failure()) != tt.failure {
			t.Errorf("%q, %v: got %q, %v; want %q, %s", tt.body, tt.err, g.answers, g.failure(), tt.answers, tt.failure)
		}
		checkGob(t, q.sent, wireRequest{"n1", 1})
	}
}

func TestAnswer(t *testing.T) {
	type wireResponse struct {
		TooLarge bool
		Body     string
	}
	_, q := newFakeService()
	var huge bytes.Buffer
	if err := gob.NewEncoder(&huge).Encode(request[int]{"n2", api.MaxQuery}); err != nil {
		t.Fatal(err)
	}
	for message, want := range map[string]wireResponse{releasedRequest: {Body: "xxx"}, huge.String(): {TooLarge: true}} {
		got, err := q.handler(t.Context(), []byte(message))
		if err != nil {
			t.Fatal(err)
		}
		checkGob(t, got, want)
	}
	if _, err := q.handler(t.Context(), nil); fmt.Sprint(err) != "decode a query: EOF" {
		t.Errorf("an empty request: got %v", err)
	}
}

func TestRequestTooLarge(t *testing.T) {
	s, q := newFakeService()
	length := topic[string, int]{"length", func(_ *Service, text string) int { return len(text) }}
	if g := length.gather(s.View(t.Context(), true), strings.Repeat("x", api.MaxQuery)); !errors.Is(g.err, errTooLarge) || q.sent != nil {
		t.Errorf("got %v after sending %d bytes, want %v and no request", g.err, len(q.sent), errTooLarge)
	}
}
