package importer

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// moduleFields returns a function that writes each value as a field of a module value.
func moduleFields(fields ...any) func(rdb.ModuleWriter) {
	return func(w rdb.ModuleWriter) {
		for _, f := range fields {
			switch f := f.(type) {
			case int:
				w.Uint(uint64(f))
			case float64:
				w.Double(f)
			case string:
				w.Bytes([]byte(f))
			}
		}
	}
}

// loadModuleData imports a file into an empty machine, and returns the report and the reply to a command.
func loadModuleData(t *testing.T, write func(*rdb.File), command string) (report, reply string, err error) {
	var file bytes.Buffer
	f := rdb.NewFile(&file, rdb.Oldest, false)
	write(f)
	if _, err := f.Close(); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	run := NewLocal(fsm.New())
	load := Load{Out: &out, To: run, DB: client.AllDatabases}
	err = load.RDB(t.Context(), "file", &file, 0)
	return out.String(), strings.Join(strings.Fields(string(run(client.Args(strings.Fields(command)...)))), " "), err
}

func moduleKey(name string, version int, fields ...any) func(*rdb.File) {
	return func(f *rdb.File) {
		f.Module(rdb.Key{Name: []byte("k")}, rdb.ModuleType{Name: name, Version: version}, moduleFields(fields...))
	}
}

func TestOldEncodingsOfModules(t *testing.T) {
	const null, text, float, integer, boolean, object, array, member = 1, 2, 4, 8, 16, 32, 64, 128
	full := strings.Repeat("\xff", 16)
	for name, tt := range map[string]struct {
		write         func(*rdb.File)
		command, want string
	}{
		"RedisJSON 1.0": {
			moduleKey("ReJSON-RL", 0, object, 3, member, "b\"", array, 6, integer, -7, float, 2.0, text, "1", boolean, "1", boolean, "0", null,
				member, "a", object, 0, member, "c", array, 1, array, 0),
			"JSON.GET k", `$52 {"b\"":[-7,2.0,"1",true,false,null],"a":{},"c":[[]]}`,
		},
		"RedisBloom 1.0": {moduleKey("MBbloom--", 1, 3, 1, 13, 0.01, 7, 9.585, 0, 7, full, 3), "BF.EXISTS k x", ":1"},
		"RedisBloom 2.0": {moduleKey("MBbloom--", 3, 3, 1, 4, 13, 0.01, 7, 9.585, 0, 7, full, 3), "BF.CARD k", ":3"},
		"spelling dictionaries": {
			func(f *rdb.File) {
				f.ModuleAux(rdb.ModuleType{Name: "scdtype00", Version: 1}, rdb.BeforeKeys, moduleFields())
				f.String(rdb.Key{Name: []byte("k")}, nil)
				f.ModuleAux(rdb.ModuleType{Name: "scdtype00", Version: 1}, rdb.AfterKeys, moduleFields(2, "empty\x00", 0, "d\x00", 2, "b\x00", 1.0, "a\x00", 1.0))
			},
			"FT.DICTDUMP d", "*2 $1 a $1 b",
		},
	} {
		report, got, err := loadModuleData(t, tt.write, tt.command)
		if err != nil || got != tt.want {
			t.Errorf("%s: got %s, %v, want %s\n%s", name, got, err, tt.want, report)
		}
	}
	deep := []any{}
	for range 200 {
		deep = append(deep, array, 1)
	}
	for _, fields := range [][]any{{float, math.NaN()}, {member, "a", null}, {object, 1, null}, {array, 1 << 60}, {null, null}, {text, "\xff"}, append(deep, null)} {
		if _, got, err := loadModuleData(t, moduleKey("ReJSON-RL", 0, fields...), "EXISTS k"); err == nil || got != ":0" {
			t.Errorf("%.20v: got %s, %v, want an error", fields, got, err)
		}
	}
}

// An old cuckoo filter has another hash function, so it would not find its items.
func TestUnsupportedEncodingsAreNotCalledCorrupt(t *testing.T) {
	for _, write := range []func(*rdb.File){moduleKey("MBbloomCF", 3, 1, 2, 1, "\x07\x00\x00\x00"), moduleKey("ReJSON-RL", 5, "{}")} {
		report, got, err := loadModuleData(t, write, "EXISTS k")
		if !errors.Is(err, ErrIncomplete) || got != ":0" || !strings.Contains(report, "in encoding version") {
			t.Errorf("got %s, %v\n%s", got, err, report)
		}
	}
}
