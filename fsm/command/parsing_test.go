package command

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

type fullHeap struct{ workmem.Heap }

func (fullHeap) Claim(int64) bool { return false }

func TestNewCommandsReserveByDefault(t *testing.T) {
	for _, tt := range []struct {
		name     string
		declared func(Args) int
		items    int
		want     error
	}{
		{"a short list", nil, 100, nil},
		{"a long list", nil, 100_000, resp.ErrWorkingMemory},
		{"a long value", Verbatim, 100_000, nil},
	} {
		forgetful := Command{ParseMemory: tt.declared, Read: func(*keyspace.View, Args, *resp.Writer) error { return nil }}
		c := Command{From: feature.Newest, Sub: []Command{forgetful}}
		c.Complete()
		v := &keyspace.View{Memory: &workmem.Meter{Heap: fullHeap{}}}
		if got := c.Sub[0].Read(v, Args{nil, nil, bytes.Repeat([]byte("a,"), tt.items)}, nil); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
