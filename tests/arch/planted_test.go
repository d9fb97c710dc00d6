package arch

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// plant returns a tree with a single file.
func plant(t *testing.T, name, src string) *Tree {
	t.Helper()
	tree, err := Load(fstest.MapFS{name: {Data: []byte(src)}})
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// imports returns the source of a file that imports path.
func imports(pkg, path string) string {
	return "// Package " + pkg + " is planted.\npackage " + pkg + "\n\nimport _ \"" + path + "\"\n"
}

// body returns the source of a file with one function.
func body(pkg, src string) string {
	return "// Package " + pkg + " is planted.\npackage " + pkg + "\n\nfunc f() {\n" + src + "\n}\n"
}

// TestPlanted checks that every rule finds a planted violation, and accepts similar code that
// is allowed.
func TestPlanted(t *testing.T) {
	ours := func(dir string) string { return Module + "/" + dir }
	for _, tt := range []struct {
		rule      string
		check     func(*Tree) []Violation
		path, src string
		want      string // "" if the code is allowed
	}{
		{"a test does not skip", Skips, "fsm/x_test.go", body("fsm", `t.Skip("no Redis")`), "do not use Skip"},
		{"nor does it depend on -short", Skips, "fsm/x_test.go", body("fsm", `_ = testing.Short()`), "do not use Short"},
		{"a reader may skip a reply", Skips, "tests/x/x.go", body("x", `conn.Skip()`), ""},
		{"a node does not write to standard error", Output, "server/x.go", body("server", `os.Stderr.WriteString("x")`), "bypasses the log's queue"},
		{"a tool may", Output, "cmd/internal/top/x.go", body("top", `os.Stderr.WriteString("x")`), ""},
		{"a key is not logged as a string", LoggedData, "server/x.go", body("server", `s.Log.Warn("slow", "key", string(key))`), "user data"},
		{"nor in the message", LoggedData, "server/x.go", body("server", `log.With("a", 1).Warn(fmt.Sprintf("slow %.9q", key))`), "never redacted"},
		{"it may be logged as bytes", LoggedData, "server/x.go", body("server", `s.Log.Warn("slow", "key", key)`), ""},
		{"no file is opened beyond the umask", FileModes, "cmd/internal/top/x.go", body("top", `f.Chmod(0o644)`), "ignores the umask"},
		{"its mode may change within it", FileModes, "cmd/internal/top/x.go", body("top", `umask.Chmod(path, 0o644)`), ""},
		{"no field is a generic tree", Generics, "fsm/x.go", body("fsm", `type x struct{ t *btree.Set[int] }`), "large generic type"},
		{"a function may create one", Generics, "fsm/x.go", body("fsm", `_ = new(btree.Set[int])`), ""},
		{"no field of the keyspace has generic methods", Generics, "fsm/keyspace/x.go", "package keyspace\ntype x struct{ l list[int] }\nfunc (l *list[T]) add() {}", "make them functions"},
		{"its type may have functions", Generics, "fsm/keyspace/x.go", "package keyspace\ntype x struct{ l list[int] }\nfunc add[T any](l *list[T]) {}", ""},
		{"server must not import cluster", Imports, "server/x.go", imports("server", ours("cluster")), "server must not import cluster"},
		{"cluster must not import server", Imports, "cluster/x.go", imports("cluster", ours("server")), "cluster must not import server"},
		{"server must not encode entries", Imports, "server/x.go", imports("server", ours("fsm/entry")), "must not import fsm/entry"},
		{"no upward imports", Imports, "fsm/x.go", imports("fsm", ours("server")), "fsm must not import server"},
		{"resp stands alone", Imports, "resp/x.go", imports("resp", ours("resp/spec")), "must not import resp/spec"},
		{"a structure must not import resp", Imports, "fsm/internal/base/hll/x.go", imports("hll", ours("resp")), "must not import resp"},
		{"a structure may use the dict", Imports, "fsm/internal/base/hll/x.go", imports("hll", ours("fsm/internal/base/dict")), ""},
		{"the keyspace knows no type", Imports, "fsm/keyspace/x.go", imports("keyspace", ours("fsm/types/hash")), "must not import fsm/types/hash"},
		{"commands may use structures", Imports, "fsm/generic/x.go", imports("commands", ours("fsm/glob")), ""},
		{"commands don't reach past the keyspace", Imports, "fsm/generic/x.go", imports("commands", ours("fsm/internal/base/dict")), "must not import fsm/internal/base/dict"},
		{"server must not import cmd", Imports, "server/httpapi/x.go", imports("httpapi", ours("cmd/internal/config")), "must not import cmd/internal/config"},
		{"system may use entry", Imports, "fsm/system/x.go", imports("system", ours("fsm/entry")), ""},
		{"logstore must not decode entries", Imports, "cluster/logstore/x.go", imports("logstore", ours("fsm/entry")), "must not import fsm/entry"},
		{"cli may import cluster", Imports, "cmd/internal/cli/x.go", imports("program", ours("cluster")), ""},
		{"cli must not import handlers", Imports, "cmd/internal/cli/x.go", imports("program", ours("fsm/generic")), "must not import fsm/generic"},
		{"main imports only cli", Imports, "cmd/server/x.go", imports("main", ours("server")), "must not import server"},
		{"session must not import commands", Imports, "server/session/x.go", imports("session", ours("server/commands")), "must not import server/commands"},
		{"tests look from outside", Imports, "tests/cluster/x.go", imports("cluster", ours("server")), "must not import server"},
		{"a test file may look inside", Imports, "tests/scripts/x_test.go", imports("scripts", ours("fsm")), ""},
		{"a prefix is no module of ours", Imports, "server/x.go", imports("server", Module+"er"), "has no owner"},
		{"unlisted package", Imports, "server/deep/er/x.go", imports("er", "fmt"), "package server/deep/er is not in"},
		{"redcon has one owner", Imports, "server/httpapi/x.go", imports("httpapi", "github.com/tidwall/redcon"), "belongs to server"},
		{"in tests too", Imports, "cluster/x_test.go", imports("cluster", "github.com/tidwall/redcon"), "belongs to server"},
		{"except in the echo server", Imports, "tests/harness/bench/echo/x.go", imports("echo", "github.com/tidwall/redcon"), ""},
		{"etcd's client is the bench's", Imports, "cluster/x.go", imports("cluster", "go.etcd.io/etcd/client/v3"), "belongs to tests/harness/bench"},
		{"Raft has one owner", Imports, "server/x.go", imports("server", "github.com/hashicorp/raft"), "belongs to cluster"},
		{"its store too", Imports, "fsm/x.go", imports("fsm", "github.com/hashicorp/raft-boltdb/v2"), "belongs to cluster"},
		{"go-redis is for tests", Imports, "server/x_test.go", imports("server", "github.com/redis/go-redis/v9"), "belongs to tests"},
		{"go-redis in tests", Imports, "tests/harness/clients/x_test.go", imports("clients", "github.com/redis/go-redis/v9"), ""},
		{"porcupine is for tests", Imports, "cluster/x_test.go", imports("cluster", "github.com/anishathalye/porcupine"), "belongs to tests"},
		{"Prometheus has one owner", Imports, "server/x.go", imports("server", "github.com/prometheus/client_golang/prometheus"), "belongs to server/observe/metrics"},
		{"unlisted module", Imports, "server/x.go", imports("server", "example.com/leftpad"), "has no owner"},
		{"leak checks are for tests", Imports, "cluster/x.go", imports("cluster", "go.uber.org/goleak"), "has no owner"},
		{"leak checks in tests", Imports, "cluster/x_test.go", imports("cluster", "go.uber.org/goleak"), ""},
		{"no log below", Imports, "resp/x.go", imports("resp", "log/slog"), "must not log"},

		{"a module's command", ModuleTypes, "server/export/x.go", body("export", `_ = name == "JSON.MERGE"`), "JSON.MERGE belongs to fsm/types/json"},
		{"a module's prefix", ModuleTypes, "fsm/types/json/x.go", body("json", `_ = has(name, "BF.")`), "belongs to fsm/types/bloom"},
		{"a module's group", ModuleTypes, "fsm/command/x.go", body("command", `_ = c.Group == spec.TopK`), "spec.TopK belongs to fsm/types/topk"},
		{"a type names its commands", ModuleTypes, "fsm/types/json/x.go", body("json", `_ = "JSON.SET"`), ""},
		{"so do tests", ModuleTypes, "server/x_test.go", body("server", `_ = "JSON.SET"`), ""},
		{"and messages", ModuleTypes, "cmd/x.go", body("main", `_ = "Use BF.RESERVE."`), ""},

		{"no clock", Determinism, "fsm/x.go", imports("fsm", "time"), "must not import time"},
		{"no randomness", Determinism, "fsm/generic/x.go", imports("commands", "math/rand/v2"), "must not import math/rand/v2"},
		{"no secrets", Determinism, "fsm/internal/base/prng/x.go", imports("prng", "crypto/rand"), "must not import crypto/rand"},
		{"no seeds", Determinism, "fsm/internal/base/dict/x.go", imports("dict", "hash/maphash"), "must not import hash/maphash"},
		{"no files", Determinism, "fsm/snapshot/x.go", imports("snapshot", "os"), "must not import os"},
		{"no sockets", Determinism, "fsm/x.go", imports("fsm", "net/netip"), "must not import net/netip"},
		{"no locks", Determinism, "fsm/keyspace/x.go", imports("keyspace", "sync"), "must not import sync"},
		{"no atomics", Determinism, "fsm/keyspace/x.go", imports("keyspace", "sync/atomic"), "must not import sync/atomic"},
		{"one lock", Determinism, "fsm/x.go", imports("fsm", "sync"), ""},
		{"no log", Determinism, "fsm/x.go", imports("fsm", "log/slog"), "must not import log/slog"},
		{"no context", Determinism, "fsm/x.go", imports("fsm", "context"), "must not import context"},
		{"no runtime", Determinism, "fsm/x.go", imports("fsm", "runtime/debug"), "must not import runtime/debug"},
		{"no unsafe", Determinism, "fsm/internal/base/dict/x.go", imports("dict", "unsafe"), "must not import unsafe"},
		{"no reflection", Determinism, "fsm/x.go", imports("fsm", "reflect"), "must not import reflect"},
		{"no sort", Determinism, "fsm/x.go", imports("fsm", "sort"), "must not import sort"},
		{"no map iteration by library", Determinism, "fsm/internal/base/dict/x.go", imports("dict", "maps"), "must not import maps"},
		{"no map", Determinism, "fsm/keyspace/x.go", body("keyspace", "_ = map[string]int{}"), "a map outside fsm/internal/base/dict"},
		{"a map in the dict", Determinism, "fsm/internal/base/dict/x.go", body("dict", "_ = map[string]int{}"), ""},
		{"no goroutine", Determinism, "fsm/x.go", body("fsm", "go f()"), "a goroutine"},
		{"no select", Determinism, "fsm/x.go", body("fsm", "select {}"), "a select"},
		{"no channel", Determinism, "fsm/x.go", body("fsm", "var _ chan int"), "a channel"},
		{"no send", Determinism, "fsm/x.go", body("fsm", "c <- 1"), "a send"},
		{"no receive", Determinism, "fsm/x.go", body("fsm", "<-c"), "a receive"},
		{"tests may", Determinism, "fsm/x_test.go", body("fsm", "go f()"), ""},
		{"others may", Determinism, "cluster/x.go", imports("cluster", "time"), ""},
		{"scripts have no clock", Determinism, "fsm/script/x.go", imports("script", "time"), "must not import time"},

		{"file size", Sizes, "resp/x.go", body("resp", strings.Repeat("\n", 1000)), "more than 1000 lines"},
		{"file size in tests", Sizes, "resp/x_test.go", body("resp", strings.Repeat("\n", 1000)), "more than 1000 lines"},
		{"function size", Sizes, "resp/x.go", body("resp", strings.Repeat("\n", 98)), "f has 101 lines"},
		{"just small enough", Sizes, "resp/x.go", body("resp", strings.Repeat("\n", 97)), ""},
		{"parameters", Sizes, "resp/x.go", "package resp\n\nfunc f(a, b, c int, d, e string) {}\n", "f has 5 parameters"},
		{"four parameters", Sizes, "resp/x.go", "package resp\n\nfunc f(a, b int, c, d string) {}\n", ""},
		{"another module's interface", Sizes, "cluster/transport/x.go", "package transport\n\nfunc (t *T) InstallSnapshot(a, b, c, d, e int) {}\n", ""},
		{"not for functions", Sizes, "cluster/transport/x.go", "package transport\n\nfunc InstallSnapshot(a, b, c, d, e int) {}\n", "has 5 parameters"},

		{"no init", Names, "server/x.go", "package server\n\nfunc init() {}\n", "an init function"},
		{"a method may be named init", Names, "server/x.go", "package server\n\nfunc (r *r) init() {}\n", ""},
		{"no util", Names, "server/util/x.go", "package util\n", "is too vague"},
		{"no Manager", Names, "server/x.go", "package server\n\ntype sessionManager struct{}\n", "no Manager"},

		{"package comment", Docs, "server/x.go", "package server\n", "package comment"},
		{"its opening", Docs, "server/x.go", "// The server.\npackage server\n", "package comment"},
		{"command comment", Docs, "cmd/server/x.go", "// Command raftkv runs.\npackage main\n", ""},
		{"function comment", Docs, "server/x.go", "// Package server is planted.\npackage server\n\nfunc F() {}\n", "F has no comment"},
		{"the name first", Docs, "server/x.go", "// Package server is planted.\npackage server\n\n// Does it.\nfunc F() {}\n", "F has no comment"},
		{"type comment", Docs, "server/x.go", "// Package server is planted.\npackage server\n\ntype T struct{}\n", "T has no comment"},
		{"method comment", Docs, "server/x.go", "// Package server is planted.\npackage server\n\nfunc (t *T[K]) M() {}\n", "M has no comment"},
		{"hidden methods", Docs, "server/x.go", "// Package server is planted.\npackage server\n\nfunc (t *t) M() {}\n", ""},
		{"value comment", Docs, "server/x.go", "// Package server is planted.\npackage server\n\nvar V = 1\n", "V has no comment"},

		{"top level", topLevel, "helpers/x.go", "package x\n", "does not belong on the top level"},
		{"ignored names", topLevel, "data/x", "", ""},
		{"dotfiles", topLevel, ".ci/run", "", ""},
	} {
		t.Run(tt.rule, func(t *testing.T) {
			found := tt.check(plant(t, tt.path, tt.src))
			if tt.want == "" {
				if len(found) > 0 {
					t.Errorf("rejected: %v", found)
				}
				return
			}
			if !slices.ContainsFunc(found, func(v Violation) bool { return strings.Contains(v.String(), tt.want) }) {
				t.Errorf("not caught: want %q, found %v", tt.want, found)
			}
		})
	}
}

func topLevel(t *Tree) []Violation { return TopLevel(t, "data") }

func TestPlantedLargeFunctions(t *testing.T) {
	large := body("resp", strings.Repeat("\n", 60)) + strings.Repeat("\nfunc f() {\n}\n", 8)
	if share, ok := SmallShare(plant(t, "resp/x.go", large)); ok {
		t.Errorf("a share of %.2f passes", share)
	}
	if share, ok := SmallShare(plant(t, "resp/x.go", large+"\nfunc f() {\n}\n")); !ok {
		t.Errorf("a share of %.2f is rejected", share)
	}
}

func TestPlantedTestdataIsNotSource(t *testing.T) {
	if tree := plant(t, "fsm/testdata/x.go", "package x\n"); len(tree.Files) != 0 {
		t.Error("testdata was read")
	}
}
