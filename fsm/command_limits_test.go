package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// wantLimit checks that a command's handler returns a resp.LimitError and changes nothing, with and
// without a reply writer. want is the start of the reply.
func (r *rig) wantLimit(args [][]byte, want string) {
	r.t.Helper()
	before := stream(r.t, r.m)
	c, err := table().Find(args, feature.Newest)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, w := range []*resp.Writer{nil, resp.NewWriter(2, nil)} {
		t := r.m.keys.Txn(0, r.now, 1)
		t.ClusterVersion = feature.Newest
		switch {
		case c.Script != nil:
			err = c.Script(&script.Context{Runner: &r.m.scripts.Runner, Cache: r.m.scripts.Cache, ClusterVersion: feature.Newest}, args, w)
		case c.Write != nil:
			err = c.RunWrite(t, args, w)
		default:
			err = c.RunRead(&t.View, args, w)
		}
		if limit, _ := errors.AsType[resp.LimitError](err); !strings.HasPrefix("-"+string(limit), want) {
			r.t.Errorf("%s: got %T %v, want the limit %q", args[0], err, err, want)
		}
	}
	if !bytes.Equal(stream(r.t, r.m), before) {
		r.t.Errorf("%s changed the state", args[0])
	}
}

// Each fixed limit of a command lets large work pass, and rejects larger work before any write.
func TestCommandLimits(t *testing.T) {
	r := newRig(t)
	r.do(numbered("GEOADD geo", "1 1 m#", 5001), "GEOADD few 1 1 m", "SADD set m", "HSET hash f v", "XADD stream 1 f v",
		numbered("RPUSH fits", "w", 512), numbered("RPUSH exceeds", "w", 513), "HSET w f "+strings.Repeat("w", 1<<20))
	polygon := func(key string, vertices int) string {
		return numbered(fmt.Sprint("GEOSEARCHSTORE out ", key, " BYPOLYGON ", vertices, " 0 0 2 0 2 2"), "0 2", vertices-3)
	}
	name := strings.Repeat("i", 65536)
	const longReply, longName = "-" + string(resp.ErrReplyTooLong), "-" + string(resp.ErrIdmpTooLong)
	for _, tt := range []struct{ passes, fails, want string }{
		{polygon("few", 100_000), polygon("few", 100_001), "-ERR BYPOLYGON accepts at most"},
		{polygon("geo", 6000), polygon("geo", 100_000), "-ERR BYPOLYGON is limited to"},
		{"SORT fits BY *->f ALPHA STORE out", "SORT exceeds BY *->f ALPHA STORE out", "-ERR the values to sort by"},
		{"XADD stream IDMP p " + name + " * f v", "XADD new IDMP p i" + name + " * f v", longName},
		{"XIDMPRECORD stream q " + name + " 1", "XIDMPRECORD stream q i" + name + " 1", longName},
		{"SRANDMEMBER set -100000", "SRANDMEMBER set -100000000", longReply},
		{"HRANDFIELD hash -100000", "HRANDFIELD hash -100000000", longReply},
		{"ZRANDMEMBER few -100000", "ZRANDMEMBER few -100000000", longReply},
	} {
		if got := r.do(tt.passes); got[0] == '-' {
			t.Errorf("%.40s: got %q", tt.passes, got)
		}
		r.wantLimit(words(tt.fails), tt.want)
	}
	for code, want := range map[string]string{
		strings.Repeat(" ", script.MaxSource): "-ERR a library may have",
		"while true do end":                   "-ERR Error registering functions",
	} {
		r.wantLimit(append(words("FUNCTION LOAD"), []byte("#!lua name=l\n"+code)), want)
	}
}

// A script that fitted into the default steps at the old prices still fits, unless it now costs five
// times as much. The limits are scaled down.
func TestScriptsKeepTheirOldAllowance(t *testing.T) {
	const scale = 200
	scaled := func(version uint64) *priceRig {
		p := newPriceRig(t, priceData{members: 500}, version)
		l := scriptLimits(p.m.status.load().system)
		p.m.scripts.Runner.Limits = lua.Limits{Steps: l.Steps / scale, HostSteps: l.HostSteps / scale, Memory: l.Memory}
		p.reset()
		return p
	}
	old, strict, p := scaled(feature.FullStepCosts-1), scaled(feature.ExactLimits-1), scaled(feature.Newest)
	for _, line := range tier.Sample(3, []string{
		"ZINCRBY zset 1 $member", "ZUNIONSTORE k 2 zset lex", "SUNIONSTORE k set other", "ZADD zset $rescored ; ZADD zset $scored",
		"GEOSEARCH geo FROMLONLAT 0 0 BYBOX 9000 9000 km COUNT 1",
	}) {
		c := p.parse(line)
		rounds := 9 * (legacyScriptSteps / scale) / old.scriptSteps(line, c.eval(10))
		old.scriptSteps(line, c.eval(rounds))
		if steps := p.scriptSteps(line, c.eval(rounds)); steps <= legacyScriptSteps/scale {
			t.Errorf("%s: the entry is charged only %d steps", line, steps)
		}
		for _, got := range []string{strict.apply(c.eval(rounds))[0], p.apply(c.eval(6 * rounds))[0]} {
			if !strings.Contains(got, system.ScriptMaxSteps) {
				t.Errorf("%s: got %q, want the step limit", line, got)
			}
		}
	}
}
