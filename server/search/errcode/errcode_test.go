package errcode

import (
	"context"
	"testing"

	"github.com/raftkv/raftkv/resp"
)

func TestAdd(t *testing.T) {
	for err, want := range map[error]error{
		nil:              nil,
		context.Canceled: context.Canceled,
		resp.Error("Syntax error at offset 1 near a"): resp.Error("SEARCH_SYNTAX Syntax error at offset 1 near a"),
		resp.Error("books: no such index"):            resp.Error("SEARCH_INDEX_NOT_FOUND Index not found: books: no such index"),
		resp.Error("Unknown index name"):              resp.Error("Unknown index name"),
		resp.ErrWorkingMemory:                         resp.ErrWorkingMemory,
	} {
		if got := Add(Add(err)); got != want {
			t.Errorf("Add(%v) = %v, want %v", err, got, want)
		}
	}
}
