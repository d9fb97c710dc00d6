package script

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
)

type seedHost struct{ Host }

func (seedHost) Seed() uint64 { return 1 }

func loadFunction(t *testing.T, name, locals, body string, api API) *Function {
	t.Helper()
	code := fmt.Sprintf("#!lua name=%s\n%s\nredis.register_function('%[1]s', function(keys, args) %[3]s end)", name, locals, body)
	lib, err := new(Libraries).Load([]byte(code), api, false)
	if err != nil {
		t.Fatal(err)
	}
	return lib.Functions[0]
}

// outcome returns everything about a call that replicas must agree on.
func outcome(r *Runner, f *Function) string {
	r.limits = Limits{Limits: lua.Limits{Steps: 1_000_000, Memory: 256 << 10}, Reply: 1 << 20}
	w := resp.NewWriter(2, nil)
	err := r.runFunction(seedHost{}, f, Call{Name: f.Name, Args: [][]byte{[]byte("a")}}, w)
	return fmt.Sprintf("%q, %v, %d steps, %d bytes", w.Bytes(), err, r.Steps, r.Bytes)
}

func TestSharedInterpreterActsLikeAFreshOne(t *testing.T) {
	const table = "local t = {} for i = 1, 300 do t[i] = {i, 'v' .. i} end"
	const garbage = "for i = 1, 300 do local s = ('x'):rep(4000) .. i end "
	var functions []*Function
	var want []string
	for i, f := range []struct{ locals, body string }{
		{"", "return args[1]"},
		{"", "return {tostring({}), tostring(redis), tostring(ipairs({})), tostring(keys), math.random(1000)}"},
		{table, "return {tostring(t), tostring(t[7]), tostring({}), t[9][2]}"},
		{"", garbage + "return tostring({})"},
		{table, garbage + "return #t"},
		{table, "local kept = {} for i = 1, 1e5 do kept[i] = {} end"},
		{"local s = ('ab'):rep(3) .. 'c'", "return s .. args[1]"},
		{"local byTable = {[{}] = 1, [{}] = 2, [{}] = 3}", "local s = '' for _, v in pairs(byTable) do s = s .. v end return s"},
		{"", "return missing"},
		{"", "local n = 0 for _ in pairs(redis) do n = n + 1 end return n"},
		{"", "return cjson.encode({0.123456789})"},
		{"", "cjson.encode_number_precision(3) return cjson.encode({0.123456789})"},
		{"local n = 0", "n = n + 1 return n"},
		{table, "t[1] = #t[1] return t[1]"},
		{"local next = ('a b c'):gmatch('%a')", "return next()"},
	} {
		for _, api := range []API{APIOf(feature.Newest), APIOf(feature.Blocking)} {
			f := loadFunction(t, fmt.Sprint("f", i, "_", api), f.locals, f.body, api)
			functions, want = append(functions, f), append(want, outcome(new(Runner), f))
		}
	}
	if reply := `"$1\r\na\r\n", <nil>`; !strings.HasPrefix(want[0], reply) {
		t.Fatalf("the simplest function gives %s, want %s", want[0], reply)
	}
	for seed := range uint64(5) {
		r, random := new(Runner), rand.New(rand.NewPCG(seed, 1))
		for range 100 {
			i := random.IntN(len(functions))
			if got := outcome(r, functions[i]); got != want[i] {
				t.Fatalf("seed %d: %s: got %s, want %s", seed, functions[i].Name, got, want[i])
			}
		}
	}
}

func TestLoadedLibrariesAreBounded(t *testing.T) {
	r := new(Runner)
	for i := range 12 {
		f := loadFunction(t, fmt.Sprint("f", i), "local s = ('x'):rep(4e6)", "return 1", APIOf(feature.Newest))
		outcome(r, f)
		sum := 0
		for _, entry := range r.loaded.list {
			sum += entry.size()
		}
		if _, cached := r.loaded.find(f.Name); !cached || sum != r.loaded.bytes || sum > maxLoadedBytes {
			t.Fatalf("after %s: cached is %v, and %d bytes are counted as %d", f.Name, cached, sum, r.loaded.bytes)
		}
	}
}
