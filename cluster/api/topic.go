package api

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
)

// A Topic is a remote procedure with a request of type Q and a response of type A. Caller and
// handler share one Topic, so the compiler checks that they agree. The name, the codec and the
// field names of Q and A are part of the wire format.
//
// Every method is compiled for every topic, so operations that only some topics need are functions.
type Topic[Q, A any] struct {
	Name  string
	Codec Codec
}

// NewTopic returns the topic with the given name and codec.
func NewTopic[Q, A any](name string, codec Codec) Topic[Q, A] { return Topic[Q, A]{name, codec} }

// A CallFunc delivers an encoded request to a node or group, and returns the encoded response.
// GroupCalls.Call is one.
type CallFunc func(ctx context.Context, to, topic string, request []byte) ([]byte, error)

// Call sends a request through call.
func (t Topic[Q, A]) Call(ctx context.Context, call CallFunc, to string, request Q) (response A, err error) {
	body, err := t.Codec.EncodeRequest(request)
	if err != nil {
		return response, err
	}
	if body, err = call(ctx, to, t.Name, body); err == nil {
		err = t.Codec.DecodeResponse(body, &response)
	}
	return response, err
}

// Serve decodes a request, passes it to serve, and encodes the result.
func (t Topic[Q, A]) Serve(ctx context.Context, body []byte, serve func(context.Context, Q) (A, error)) ([]byte, error) {
	var request Q
	if err := t.Codec.DecodeRequest(body, &request); err != nil {
		return nil, err
	}
	return t.Codec.EncodeResponse(serve(ctx, request))
}

// Ask returns the CallFunc that asks a member through q.
func Ask(q Queries) CallFunc {
	return func(ctx context.Context, node, topic string, body []byte) ([]byte, error) {
		a := q.Ask(ctx, node, topic, body)
		return a.Body, a.Err
	}
}

// A Reply is a decoded Answer.
type Reply[A any] struct {
	Node  string
	Value A
	Err   error
}

// AskAll is Queries.AskAll for t. It fails only if the request cannot be encoded.
func AskAll[Q, A any](ctx context.Context, q Queries, t Topic[Q, A], request Q) ([]Reply[A], error) {
	return askEach(t, request, func(body []byte) []Answer { return q.AskAll(ctx, t.Name, body) })
}

// AskLive is Queries.AskLive for t. It fails only if the request cannot be encoded.
func AskLive[Q, A any](ctx context.Context, q Queries, t Topic[Q, A], request Q) ([]Reply[A], error) {
	return askEach(t, request, func(body []byte) []Answer { return q.AskLive(ctx, t.Name, body) })
}

// AskResponsive is Queries.AskResponsive for t. It fails only if the request cannot be encoded.
func AskResponsive[Q, A any](ctx context.Context, q Queries, t Topic[Q, A], request Q) ([]Reply[A], error) {
	return askEach(t, request, func(body []byte) []Answer { return q.AskResponsive(ctx, t.Name, body) })
}

// Handle makes serve answer the queries of members.
func Handle[Q, A any](q Queries, t Topic[Q, A], serve func(context.Context, Q) (A, error)) {
	q.Handle(t.Name, func(ctx context.Context, body []byte) ([]byte, error) { return t.Serve(ctx, body, serve) })
}

// HandleGroups makes serve answer the calls of groups.
func HandleGroups[Q, A any](g GroupCalls, t Topic[Q, A], serve func(context.Context, Q) (A, error)) {
	g.Handle(t.Name, func(ctx context.Context, _ string, body []byte) ([]byte, error) { return t.Serve(ctx, body, serve) })
}

func askEach[Q, A any](t Topic[Q, A], request Q, ask func(body []byte) []Answer) (replies []Reply[A], err error) {
	body, err := t.Codec.EncodeRequest(request)
	if err != nil {
		return nil, err
	}
	for _, a := range ask(body) {
		r := Reply[A]{Node: a.Node, Err: a.Err}
		if r.Err == nil {
			r.Err = t.Codec.DecodeResponse(a.Body, &r.Value)
		}
		replies = append(replies, r)
	}
	return replies, nil
}

// A Codec encodes the messages of a Topic. The Decode methods receive a pointer.
type Codec interface {
	EncodeRequest(request any) ([]byte, error)
	DecodeRequest(body []byte, request any) error
	// EncodeResponse receives a handler's result. It either returns the handler's error, which then
	// travels by the rules of the transport, or encodes it for DecodeResponse to return.
	EncodeResponse(response any, err error) ([]byte, error)
	DecodeResponse(body []byte, response any) error
}

// Empty is a request or response that the JSON codecs send as zero bytes.
type Empty struct{}

// JSON is the Codec that sends requests and responses as JSON, and leaves errors to the transport.
// Other codecs embed it.
type JSON struct{}

// EncodeRequest implements Codec.
func (JSON) EncodeRequest(request any) ([]byte, error) { return marshal(request) }

// DecodeRequest implements Codec.
func (JSON) DecodeRequest(body []byte, request any) error { return unmarshal(body, request) }

// EncodeResponse implements Codec.
func (JSON) EncodeResponse(response any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return marshal(response)
}

// DecodeResponse implements Codec.
func (JSON) DecodeResponse(body []byte, response any) error { return unmarshal(body, response) }

// GroupJSON is JSON for calls between groups. Their errors reach operators, so it labels the error
// for a malformed request.
type GroupJSON struct{ JSON }

// DecodeRequest implements Codec.
func (GroupJSON) DecodeRequest(body []byte, request any) error {
	if err := unmarshal(body, request); err != nil {
		return fmt.Errorf("malformed request: %w", err)
	}
	return nil
}

func marshal(v any) ([]byte, error) {
	if _, empty := v.(Empty); empty {
		return nil, nil
	}
	return json.Marshal(v)
}

func unmarshal(body []byte, v any) error {
	if _, empty := v.(*Empty); empty {
		return nil
	}
	return json.Unmarshal(body, v)
}

// Gob is the Codec that sends requests and responses in gob, and leaves errors to the transport.
// Unlike JSON, gob keeps arbitrary bytes and infinite numbers intact. Other codecs embed it.
type Gob struct{}

// EncodeRequest implements Codec.
func (Gob) EncodeRequest(request any) ([]byte, error) { return AppendGob(nil, request) }

// DecodeRequest implements Codec.
func (Gob) DecodeRequest(body []byte, request any) error {
	return gob.NewDecoder(bytes.NewReader(body)).Decode(request)
}

// EncodeResponse implements Codec.
func (Gob) EncodeResponse(response any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return AppendGob(nil, response)
}

// DecodeResponse implements Codec.
func (g Gob) DecodeResponse(body []byte, response any) error { return g.DecodeRequest(body, response) }

// AppendGob appends the message that Gob sends for v, for a codec that puts a header before it.
func AppendGob(header []byte, v any) ([]byte, error) {
	b := bytes.NewBuffer(header)
	err := gob.NewEncoder(b).Encode(v)
	return b.Bytes(), err
}
