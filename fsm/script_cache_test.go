package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp/spec"
)

// one is a script, and oneSHA its hash.
const (
	one    = "return 1"
	oneSHA = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
)

// Scripts stay cached until SCRIPT FLUSH, even across a restart.
func TestScriptCache(t *testing.T) {
	r := newRig(t)
	noScript := "-NOSCRIPT No matching script. Please use EVAL."
	exists := func(want string) {
		t.Helper()
		got, _ := r.read(r.now, "SCRIPT EXISTS "+oneSHA+" "+strings.ToUpper(oneSHA)+" x")
		r.want("EXISTS", got, want)
	}
	r.want("at first", r.run("EVALSHA", oneSHA, "0"), noScript)
	exists("*3 :0 :0 :0")
	r.want("EVAL", r.run("EVAL", one, "0"), ":1")
	exists("*3 :1 :1 :0")
	r.want("after EVAL", r.run("EVALSHA", strings.ToUpper(oneSHA), "0"), ":1")
	r.m = r.copy()
	r.want("after a restart", r.run("EVALSHA", oneSHA, "0"), ":1")
	r.want("FLUSH", r.run("SCRIPT", "FLUSH", "SYNC"), "+OK")
	r.want("after FLUSH", r.run("EVALSHA", oneSHA, "0"), noScript)
	r.want("LOAD", r.run("SCRIPT", "LOAD", one), "$40 "+oneSHA)
	r.want("LOAD of no script", r.run("SCRIPT", "LOAD", "return ("), "-ERR Error compiling script (new function): user_script:1: unexpected symbol near '<eof>'")
	for i := range 600 {
		r.run("EVAL", fmt.Sprint("return ", i+2), "0")
	}
	exists("*3 :1 :1 :0")
	if known := r.m.scripts.Cache.Len(); known != 501 {
		t.Errorf("%d scripts are known, want the one that was loaded and the last 500", known)
	}
	a, b := r.m.Digest(), r.copy().Digest()
	if a != b {
		t.Error("a restored Machine has a different digest")
	}
}

// EVALSHA refreshes a script that EVAL cached.
func TestScriptCacheIsLRU(t *testing.T) {
	r := newRig(t)
	r.run("EVAL", one, "0")
	for i := range 1500 {
		r.run("EVAL", fmt.Sprint("return ", i+2), "0")
		if i%400 == 0 && i < 1000 {
			r.want("EVALSHA", r.run("EVALSHA", oneSHA, "0"), ":1")
		}
	}
	if r.run("EVALSHA", oneSHA, "0") == ":1" {
		t.Error("an unused script survived 700 newer scripts")
	}
}

// TestScriptKinds checks which calls are logged.
func TestScriptKinds(t *testing.T) {
	r := newRig(t)
	const reads = "#!lua flags=no-writes\nreturn 1"
	kind := func(args ...string) spec.Kind {
		t.Helper()
		var words [][]byte
		for _, a := range args {
			words = append(words, []byte(a))
		}
		c, err := r.m.Lookup(words)
		if err != nil {
			t.Fatal(err)
		}
		return c.Kind
	}
	for _, when := range []struct {
		name          string
		evalRO, reads spec.Kind
	}{{"unknown", spec.Write, spec.Write}, {"known", spec.Read, spec.Read}} {
		if k := kind("EVAL", one, "0"); k != spec.Write {
			t.Errorf("%s: EVAL is of kind %d", when.name, k)
		}
		if k := kind("EVAL_RO", one, "0"); k != when.evalRO {
			t.Errorf("%s: EVAL_RO is of kind %d", when.name, k)
		}
		if k := kind("EVAL", reads, "0"); k != when.reads {
			t.Errorf("%s: EVAL of a script that only reads is of kind %d", when.name, k)
		}
		r.run("EVAL", one, "0")
		r.want("a script that reads", r.run("EVAL", reads, "0"), ":1")
	}
}
