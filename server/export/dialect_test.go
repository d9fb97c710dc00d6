package export

import (
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/server/settings"
)

// A replica gets values of module types only if the setting says that its product has the modules.
func TestChooseTarget(t *testing.T) {
	for _, tt := range []struct {
		announced, chosen, want string
		modules                 bool
	}{
		{"", "", "redis-7.0", false},
		{"", "redis-8", "redis-8", true},
		{"", "redis-7.2+json+bloom", "redis-7.2+json+bloom", false},
		{"", "redis-7.2+json+bloom+search", "redis-7.2+json+bloom+search", false},
		{"", "redis-7.2+json+bloom+search+timeseries", "redis-7.2+json+bloom+search+timeseries", true},
		{"redis-8.0", "", "redis-8.0", false},
		{"redis-8.0", "redis-7.4", "redis-8.0", false},
		{"redis-8.0", "redis-8.0", "redis-8.0", true},
		{"redis-8.0", "redis-8", "redis-8", true},
		{"redis-8.0", "valkey-9+json+bloom", "redis-8.0", false},
		{"valkey-9", "redis-8", "valkey-9", false},
		{"valkey-9", "valkey-8+json+bloom", "valkey-9+json+bloom", false},
	} {
		got := chooseTarget(targetByName(tt.announced), targetByName(tt.chosen), targetByName(defaultReplicaTarget))
		if modules := got == got.WithModules(); got.String() != tt.want || modules != tt.modules {
			t.Errorf("%+v: got %s, with modules: %t", tt, got, modules)
		}
	}
}

func TestCheckTarget(t *testing.T) {
	for value, want := range map[string]string{"AUTO": "auto", "Valkey-9+JSON": "valkey-9+json", "auto+json": "", "redis-8+x": "", "oldest": "", "": ""} {
		if got, err := CheckTarget(value); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", value, got, err, want)
		}
	}
}

func TestValkeyNeverGetsMerge(t *testing.T) {
	c := &backlog.Change{Subject: backlog.Subject{Keys: [][]byte{[]byte("k")}}, RESP: []byte("*2\r\n$10\r\nJSON.MERGE\r\n$1\r\nk\r\n")}
	for target, want := range map[string]bool{"valkey-9+json": false, "redis-8": true} {
		if _, _, err := (dialect{target: targetByName(target)}).translate(c, nil); (err == nil) != want {
			t.Errorf("%s: got %v, want success: %t", target, err, want)
		}
	}
}

func TestRedisNeverGetsCopyOfFilter(t *testing.T) {
	x := &Exports{settings: new(settings.Settings)}
	x.settings.ExportTarget.Store(new("redis-8"))
	for _, row := range types.Table().Rows() {
		c := &backlog.Change{
			Subject: backlog.Subject{Type: backlog.Type(row.ID), Keys: [][]byte{[]byte("b")}},
			RESP:    []byte("*3\r\n$4\r\nCOPY\r\n$1\r\na\r\n$1\r\nb\r\n"),
		}
		for _, importer := range []bool{false, true} {
			want := importer || row.Module == "" || row.Module == "ReJSON-RL" || row.Module == "TSDB-TYPE"
			if _, _, err := x.dialectOf(&Handshake{Modules: importer}, defaultReplicaTarget).translate(c, nil); (err == nil) != want {
				t.Errorf("%s, importer %v: got %v, want success %v", row.Name, importer, err, want)
			}
		}
	}
}
