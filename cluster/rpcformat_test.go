package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
)

// The bytes in these tests are the ones that released binaries send, so they must not change.

func TestRPCRequestFormat(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, ctx := trio(t), background(t)
		n := nodes[1]
		for _, tt := range []struct {
			kind              transport.Kind
			call              func() error
			request, response string
			want              error
		}{
			{rpc.KindTransfer, func() error { return n.Transfer(ctx, "n3") }, `{"ID":"n3"}`, `{"Value":{}}`, nil},
			{rpc.KindLeave, func() error { return n.ForceLeave(ctx, "n3") }, `{"ID":"n3","Force":true}`, `{"Refused":"no","Final":true}`, api.RefuseFinalf("no")},
			{rpc.KindToken, func() error { return n.DropTokens(ctx) }, `{"Hash":"","TTL":0,"Off":true}`, `{"NotLeader":true}`, api.ErrNoLeader},
			{rpc.KindAddNode, func() error { return n.Join(ctx, api.JoinRequest{ID: "n4", Raft: "n4:1"}) }, `{"ID":"n4","Raft":"n4:1","Learner":false}`, `{}`, nil},
			{rpc.KindRebuild, func() error { return n.Rebuild(ctx, "n1") }, `null`, `{"Refused":"no"}`, api.Refusef("no")},
			{rpc.KindAudit, func() error { _, err := n.Audit(ctx); return err }, `null`, `{"Value":{}}`, nil},
			{rpc.KindAcks, func() error {
				acks, err := n.QueryReplicaAcks(ctx, 7, 1)
				if err == nil && acks != 2 {
					err = fmt.Errorf("%d acks", acks)
				}
				return err
			}, `{"Index":7,"Want":1}`, `{"Value":2}`, nil},
		} {
			var request atomic.Value
			nodes[0].trans.Handle(tt.kind, false, func(_ context.Context, _ transport.Peer, body []byte) ([]byte, error) {
				request.Store(string(body))
				return []byte(tt.response), nil
			})
			if err := tt.call(); request.Load() != tt.request || fmt.Sprintf("%#v", err) != fmt.Sprintf("%#v", tt.want) {
				t.Errorf("kind %d: sent %#q and got %#v, want %#q and %#v", tt.kind, request.Load(), err, tt.request, tt.want)
			}
		}
	})
}

func TestRPCResponseFormat(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		for _, tt := range []struct {
			to            string
			kind          transport.Kind
			request, want string
		}{
			{"n1", rpc.KindHello, `null`, `{"Value":{}}`},
			{"n1", rpc.KindHello, `{}`, `{"Value":{}}`},
			{"n1", rpc.KindPrepareVersion, `1`, `{"Value":{}}`},
			{"n1", rpc.KindVoid, `{"Cluster":"other"}`, `{"Value":false}`},
			{"n1", rpc.KindAcks, `{"Index":1,"Want":2}`, `{"Value":2}`},
			{"n1", rpc.KindLeave, `{"ID":"n9"}`, `{"Refused":"no member has the id \"n9\""}`},
			{"n1", rpc.KindAddNode, `{"ID":""}`, `{"Refused":"a node id cannot be empty","Final":true}`},
			{"n3", rpc.KindLeave, `{"ID":"n2"}`, `{"NotLeader":true}`},
			{"n1", rpc.KindMembers, ``, `error: unexpected end of JSON input`},
		} {
			response, err := nodes[1].trans.Call(background(t), tt.to, tt.kind, []byte(tt.request))
			if remote, ok := errors.AsType[*transport.RemoteError](err); ok {
				response, err = []byte("error: "+remote.Text), nil
			}
			if string(response) != tt.want || err != nil {
				t.Errorf("kind %d, %#q: got %#q, %v; want %#q", tt.kind, tt.request, response, err, tt.want)
			}
		}
	})
}
