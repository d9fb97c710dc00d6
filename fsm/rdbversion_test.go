package fsm

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Newer payloads are rejected until the cluster version supports them, as older binaries would.
func TestNewerPayloadsWaitForTheVersion(t *testing.T) {
	r := oldRig(t)
	r.system(system.ClusterVersion(feature.Import - 1))
	restore := func(body string, version uint16) [][]byte {
		return append(words("RESTORE k 0"), rdb.Seal([]byte(body), version), []byte("REPLACE"))
	}
	cases := []struct {
		args   [][]byte
		before resp.Error
	}{
		{restore("\x00\x01v", 13), resp.ErrPayload},
		{restore("\x00\x01v", 14), resp.ErrPayload},
		{restore("\x16\x01\x01f\x01v\xff\xff\xff\xff\xff\xff\xff\xff", 80), resp.ErrPayload},
		{restore("\x16\x01\x00\x01f\x01v", 12), resp.ErrBadFormat},
		{restore("\x14\x80\x00\x00\x40\x08\x08\x40\x00\x00\x01\x00\xf0\xfa\x3f\x00\x00"+strings.Repeat("e", 16378)+"\x7f\xff\xff", 11), resp.ErrBadFormat},
		{append(words("FUNCTION RESTORE"), rdb.Seal(nil, 80)), resp.ErrPayload},
	}
	send := func(args [][]byte) string {
		cmds := writes("PING")
		cmds[0].Args = args
		return r.apply(entry.Proposal{Commands: cmds})[0]
	}
	for _, c := range cases {
		r.want("before", send(c.args), "-"+string(c.before))
	}
	r.system(system.ClusterVersion(feature.Import))
	for _, c := range cases {
		r.want("after", send(c.args), "+OK")
	}
	for _, version := range []uint16{15, 79, 81} {
		r.want("unknown", send(restore("\x00\x01v", version)), "-"+string(resp.ErrPayload))
	}
}
