package rpc

import (
	"context"
	"errors"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

// Older binaries expect these bytes: no envelope, and nothing at all for api.Empty.
func TestPlainTopicBytes(t *testing.T) {
	type message struct{ N int }
	var kind byte
	var request, response []byte
	via := func(serve func([]byte) ([]byte, error)) api.CallFunc {
		return func(_ context.Context, _, topic string, body []byte) (_ []byte, err error) {
			kind, request = byte(kindOf(topic)), body
			response, err = serve(body)
			return response, err
		}
	}

	hint := NewPlainTopic[message, message](KindLeaderHint)
	call := via(func(body []byte) ([]byte, error) {
		return hint.Serve(t.Context(), body, func(_ context.Context, m message) (message, error) {
			if m.N == 0 {
				return m, api.ErrNoLeader
			}
			return message{m.N + 1}, nil
		})
	})
	got, err := hint.Call(t.Context(), call, "n1", message{1})
	if err != nil || got.N != 2 || kind != byte(KindLeaderHint) || string(request) != `{"N":1}` || string(response) != `{"N":2}` {
		t.Errorf("got %v, %v, with kind %d, request %q and response %q", got, err, kind, request, response)
	}
	if _, err := hint.Call(t.Context(), call, "n1", message{}); !errors.Is(err, api.ErrNoLeader) || response != nil {
		t.Errorf("got %v with response %q, want the handler's error and no response", err, response)
	}

	restart := NewPlainTopic[api.Empty, api.Empty](KindRestart)
	call = via(func(body []byte) ([]byte, error) {
		return restart.Serve(t.Context(), body, func(_ context.Context, e api.Empty) (api.Empty, error) { return e, nil })
	})
	if _, err := restart.Call(t.Context(), call, "n1", api.Empty{}); err != nil || request != nil || response != nil {
		t.Errorf("got %v, with request %q and response %q; want no bytes", err, request, response)
	}
}
