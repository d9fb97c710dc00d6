package cli

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

func TestLinesHaveEachKeyOnce(t *testing.T) {
	for format, want := range map[string]string{
		"text": `level=INFO msg=hello node=n1 part=a member=n2 member-too=n3 part-too=b msg-too=c after=1m30s remote=:1`,
		"json": `"level":"INFO","msg":"hello","node":"n1","part":"a","member":"n2","member-too":"n3","part-too":"b","msg-too":"c","after":"1m30s","remote":":1"}`,
	} {
		var out bytes.Buffer
		log := newLogger(&config.Config{NodeID: "n1", LogFormat: format}, slog.LevelInfo, &out)
		log.With("part", "a").Info("hello", "node", "n2", "member", "n3", "part", "b", "msg", "c", "after", 90*time.Second, "remote", &net.TCPAddr{Port: 1})
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %s, want %s", format, out.String(), want)
		}
	}
}

func TestLogLevelChanges(t *testing.T) {
	var out bytes.Buffer
	level := new(slog.LevelVar)
	level.Set(slog.LevelWarn)
	log := newLogger(&config.Config{NodeID: "n1", LogFormat: "text"}, level, &out)
	log.Info("one")
	level.Set(slog.LevelInfo - 2)
	log.Log(t.Context(), slog.LevelInfo-2, "two")
	log.Debug("three")
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "level=VERBOSE msg=two") {
		t.Errorf("got %s", got)
	}
}
