package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// Libraries must not detect a module, and rules must not name one, before its commands can run.
func TestModulesAppearWithTheClusterVersion(t *testing.T) {
	s := newTestServer(t)
	s.logSystem(t, system.ClusterInit("old"))
	s.logSystem(t, system.ClusterVersion(feature.Documents-1))
	probes := map[string]string{
		"MODULE LIST": "ReJSON", "HELLO": "\r\nbf\r\n", "INFO modules": "module:name=ReJSON,ver=80000,",
		"COMMAND": "json.set", "COMMAND DOCS": "bf.add", "COMMAND LIST": "cf.add", "COMMAND INFO json.set": "+module\r\n",
		"COMMAND DOCS topk.add": "$6\r\nmodule\r\n$2\r\nbf\r\n", "COMMAND LIST FILTERBY MODULE ReJSON": "json.get",
		"COMMAND LIST FILTERBY ACLCAT cms": "cms.query", "ACL CAT": "tdigest", "ACL CAT write": "json.set", "ACL CAT bloom": "bf.add",
		"ACL SETUSER a +@json": ok, "ACL SETUSER b +@all -@search": ok, "ACL SETUSER c (-@cuckoo)": ok,
		"ACL SETUSER d -json.del": ok, "ACL SETUSER e +json.debug|memory": ok, "ACL SETUSER f +bf.add|key": ok,
	}
	probe := func(want bool) (count string) {
		t.Helper()
		for line, text := range probes {
			if got := localDo(t, s, strings.Fields(line)...); strings.Contains(got, text) != want {
				t.Errorf("%s: got %.200q; want %q in it: %t", line, got, text, want)
			}
		}
		count = localDo(t, s, "COMMAND", "COUNT")
		if all := localDo(t, s, "COMMAND"); !strings.HasPrefix(all, "*"+count[1:]) {
			t.Errorf("COMMAND COUNT is %q, but COMMAND starts with %.10q", count, all)
		}
		return count
	}
	before := probe(false)
	for user, rules := range map[string]string{"reader": "+@read", "others": "+@all -@write", "writer": "+@write", "hashes": "+@hash"} {
		if got := localDo(t, s, strings.Fields("ACL SETUSER "+user+" on ~* "+rules)...); got != ok {
			t.Fatal(got)
		}
	}
	s.logSystem(t, system.ClusterVersion(feature.Documents))
	if after := probe(true); after == before {
		t.Errorf("COMMAND COUNT stays %q", after)
	}
	for line, want := range map[string]bool{
		"reader JSON.GET k": true, "reader BF.EXISTS k a": true, "reader JSON.SET k $ 1": false, "reader CF.DEL k a": false,
		"others TOPK.LIST k": true, "others JSON.DEL k": false, "others TDIGEST.ADD k 1": false,
		"writer CMS.INCRBY k a 1": true, "writer JSON.GET k": false, "hashes JSON.GET k": false,
	} {
		if got := localDo(t, s, strings.Fields("ACL DRYRUN "+line)...); (got == ok) != want {
			t.Errorf("%s: got %q, want allowed: %t", line, got, want)
		}
	}
}

// logSystem applies a system command, which must succeed.
func (s *testServer) logSystem(t *testing.T, c api.Command) {
	t.Helper()
	p := api.Proposal{Proto: 2}
	p.System, p.Commands = true, []api.Command{c}
	done := make(chan string, 1)
	p.Done = func(reply []byte, err error) { done <- fmt.Sprint(string(reply), err) }
	s.fake.Submit([]api.Proposal{p})
	if got := <-done; got != ok+"<nil>" {
		t.Fatalf("%s: %s", c.Args[0], got)
	}
}

func TestModuleLoadIsRefused(t *testing.T) {
	if got := localDo(t, newTestServer(t), "MODULE", "LOAD", "x"); got != "-ERR MODULE LOAD is not available: this server cannot load modules\r\n" {
		t.Error(got)
	}
}

func TestTimeSeriesAppearWithTheirClusterVersion(t *testing.T) {
	s := newTestServer(t)
	s.logSystem(t, system.ClusterInit("old"))
	for _, version := range []uint64{feature.TimeSeries - 1, feature.TimeSeries} {
		s.logSystem(t, system.ClusterVersion(version))
		for line, text := range map[string]string{
			"MODULE LIST": "timeseries", "COMMAND": "ts.add", "COMMAND DOCS": "ts.add", "COMMAND INFO ts.get": "ts.get",
			"ACL CAT": "timeseries", "ACL CAT read": "ts.range", "ACL SETUSER a +@timeseries": ok, "ACL SETUSER b -ts.del": ok,
		} {
			if got := localDo(t, s, strings.Fields(line)...); strings.Contains(got, text) != (version == feature.TimeSeries) {
				t.Errorf("at version %d, %s: got %.200q", version, line, got)
			}
		}
	}
}
