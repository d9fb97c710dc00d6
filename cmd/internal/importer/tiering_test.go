package importer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

func TestFitWithTiering(t *testing.T) {
	const mb = 1 << 20
	tiered := diagnosis.Member{ID: "tiered", Node: &diagnosis.Node{
		Memory: diagnosis.Memory{Limit: 128 * mb, Room: 100 * mb}, Tiering: &diagnosis.Tiering{Capacity: 2000 * mb},
	}}
	plain := diagnosis.Member{ID: "plain", Node: &diagnosis.Node{Memory: diagnosis.Memory{Limit: 512 * mb, Room: 400 * mb}}}
	for _, tt := range []struct {
		name        string
		second      diagnosis.Member
		kind        rdb.Kind
		size, total int64
		want        string
	}{
		{"strings", tiered, rdb.String, 4096, 1000 * mb, "<nil>"},
		{"a queue", tiered, rdb.List, 1000 * mb, 1000 * mb, "<nil>"},
		{"more than the disk", tiered, rdb.String, 4096, 3000 * mb, "the disk of tiered allows"},
		{"small values", tiered, rdb.String, 100, 200 * mb, "the memory of tiered holds"},
		{"large hashes", tiered, rdb.Hash, 10 * mb, 200 * mb, "the memory of tiered holds"},
		{"a member without tiering", plain, rdb.String, 4096, 1000 * mb, "plain, which has no --data-tiering"},
	} {
		to, report := new(target), new(diagnosis.Report)
		report.Members = []diagnosis.Member{tiered, tt.second, {ID: "down"}}
		to.setTierLimits(report)
		k := sizedKey{record: &rdb.Record{Key: []byte("key"), Kind: tt.kind, Size: tt.size}, memory: tt.size + 50}
		for range tt.total / tt.size {
			to.add(k)
		}
		if got := fmt.Sprint(targets{to}.checkMemory()); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
