//go:build integration

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/settings"
)

func TestEverySettingAtRuntime(t *testing.T) {
	t.Parallel()
	const file = "unixsocket: s\n"
	dir := dirWith(t, map[string]string{"node.yaml": file})
	samples := samplesIn(t, dir)
	environ, args := []string{"RAFTKV_RAFT_ADDR=127.0.0.1:" + freePort(t)}, []string{"--config", "node.yaml"}
	initial := func(d *settings.Setting) string {
		if d.Name == "unixsocket" {
			return "s"
		}
		return settings.New().Get(d)
	}
	p, c := startWithSocket(t, dir, "", environ, args)
	for _, d := range settings.All() {
		c.expectSetting(d, initial(d))
		reply, value := "OK", samples[d].reported
		switch {
		case d.MutableInRedis, d.Scope == settings.Translated:
			reply, value = "start the node with --"+configName(d), initial(d)
		case d.Scope == settings.Startup, d.Scope == settings.Constant:
			reply, value = "can't set immutable config", initial(d)
		}
		if got, err := c.Do("CONFIG", "SET", d.Name, samples[d].given); !strings.Contains(fmt.Sprint(got.Text(), err), reply) {
			t.Errorf("CONFIG SET %s: got %s, %v; want %s", d.Name, got.Text(), err, reply)
		}
		if reply == "OK" && d.Kind != settings.Text {
			c.expect("CONFIG SET "+d.Name+" nonsense", "CONFIG SET failed")
		}
		c.expectSetting(d, value)
	}
	c.expect("CONFIG REWRITE", "change the file by hand")
	if text, err := os.ReadFile(filepath.Join(dir, "node.yaml")); err != nil || string(text) != file {
		t.Errorf("after CONFIG REWRITE, the file holds %q, %v", text, err)
	}

	p.terminate()
	_, c = startWithSocket(t, dir, sampleLogin, environ, args)
	for _, d := range settings.All() {
		if d.Scope == settings.Cluster || d.Scope == settings.ACL {
			c.expectSetting(d, samples[d].reported)
		} else {
			c.expectSetting(d, initial(d))
		}
	}
}
