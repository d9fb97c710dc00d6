package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

func TestSearchColumn(t *testing.T) {
	for want, search := range map[string]*diagnosis.Search{
		"":          nil,
		"3.0 MiB":   {Indexes: 1, Bytes: 3 << 20},
		"40% built": {Indexes: 1, Building: 1, Progress: 0.4},
		"1 failed":  {Indexes: 2, Building: 1, Failed: 1},
	} {
		var r admin.Report
		r.Members = []diagnosis.Member{{ID: "a", Node: &diagnosis.Node{Search: search}}, {ID: "down"}}
		got := fmt.Sprint(nodeTable(&r).Lines(200))
		if strings.Contains(got, "SEARCH") != (search != nil) || !strings.Contains(got, want) {
			t.Errorf("%+v: got %s, want %q", search, got, want)
		}
	}
}
