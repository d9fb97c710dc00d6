//go:build nightly

package fsm

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Compact encodings are capped regardless of the settings. Otherwise an HSET of 40,000 fields would
// stall Apply for ten seconds, and of 100,000 for a minute.
func TestSmallFormsAreBounded(t *testing.T) {
	tests := []struct {
		name         string
		args         func(i int) []string // of the i-th member
		command      string
		fits, beyond int
		small, large string
	}{
		{"long hash", func(i int) []string { return []string{fmt.Sprintf("%0500d", i), fmt.Sprintf("%0500d", i)} }, "HSET", 1044, 1045, "$8 listpack", "$9 hashtable"},
		{"long sorted set", func(i int) []string { return []string{"1", fmt.Sprintf("%0991d", i)} }, "ZADD", 1046, 1047, "$8 listpack", "$8 skiplist"},
		{"hash", func(i int) []string { return []string{strconv.Itoa(i), "v"} }, "HSET", 1 << 13, 1<<13 + 1, "$8 listpack", "$9 hashtable"},
		{"sorted set", func(i int) []string { return []string{"1", strconv.Itoa(i)} }, "ZADD", 1 << 13, 1<<13 + 1, "$8 listpack", "$8 skiplist"},
		{"integers", func(i int) []string { return []string{strconv.Itoa(i)} }, "SADD", 1 << 16, 1<<16 + 1, "$6 intset", "$9 hashtable"},
	}
	limit := newRig(t)
	for _, s := range system.Settings() {
		limit.system(system.SettingsSet(system.Value{Name: s.Name, N: s.Max}))
	}
	for _, tt := range tests {
		for n, want := range map[int]string{tt.fits: tt.small, tt.beyond: tt.large} {
			line := []string{tt.command, "k"}
			for i := range n {
				line = append(line, tt.args(i)...)
			}
			limit.do("DEL k", strings.Join(line, " "))
			limit.want(fmt.Sprint(tt.name, " of ", n), limit.do("OBJECT ENCODING k"), want)
			w := resp.NewWriter(2, nil)
			if err := limit.m.Read(&entry.Proposal{Commands: writes("DUMP k")}, limit.now, w); err != nil {
				t.Fatal(err)
			}
			_, payload, _ := strings.Cut(strings.TrimSuffix(string(w.Bytes()), "\r\n"), "\r\n")
			restore := entry.Command{Args: [][]byte{[]byte("RESTORE"), []byte("copy"), []byte("0"), []byte(payload), []byte("REPLACE")}}
			limit.want("RESTORE", limit.apply(entry.Proposal{Commands: []entry.Command{restore}})[0], "+OK")
			limit.want(fmt.Sprint(tt.name, " of ", n, " restored"), limit.do("OBJECT ENCODING copy"), want)
			limit.do("ZUNIONSTORE copy 1 k", "SUNIONSTORE copy k")
			if tt.command != "HSET" {
				limit.want(fmt.Sprint(tt.name, " of ", n, " combined"), limit.do("OBJECT ENCODING copy"), want)
			}
		}
	}
}
