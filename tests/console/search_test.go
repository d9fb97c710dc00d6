//go:build integration

package console

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestSearchPage(t *testing.T) {
	const markup = `<img src=x onerror=alert(1)>`
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	n.MustDo("FT.CREATE", "books", "PREFIX", 1, "book:", "SCHEMA", "title", "TEXT", "WEIGHT", 2, "year", "NUMERIC", "SORTABLE",
		"genre", "TAG", "v", "VECTOR", "FLAT", 6, "TYPE", "FLOAT32", "DIM", 1, "DISTANCE_METRIC", "L2")
	n.MustDo("HSET", "book:1", "title", "Größte Reisen", "year", 1999, "genre", "sci-fi")
	n.MustDo("HSET", "book:2", "title", "Second", "year", 2005, "v", "\x00\x00\x80\x3f", markup+"\xff", "\x00")
	n.MustDo("HSET", "book:3", "year", "unknown")
	n.MustDo("FT.CREATE", markup+"\xff", "ON", "JSON", "PREFIX", 1, "<", "SCHEMA", "$.n", "AS", "n", "NUMERIC")
	n.MustDo("JSON.SET", markup, "$", `{"id":9007199254740993,"n":1,"html":"`+markup+`"}`)
	n.MustDo("ACL", "SETUSER", "reader", "on", ">reader", "~book:*", "+@read", "+@search")
	browse(t, "search.js", map[string]any{"url": n.URL("/"), "markup": markup})
}
