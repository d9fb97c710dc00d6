package cli

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server/settings"
)

func TestLinesHaveEachKeyOnce(t *testing.T) {
	for format, want := range map[string]string{
		"text": `level=INFO msg=hello node=n1 part=a member=n2 member-too=n3 part-too=b msg-too=c after=1m30s remote=:1`,
		"json": `"level":"INFO","msg":"hello","node":"n1","part":"a","member":"n2","member-too":"n3","part-too":"b","msg-too":"c","after":"1m30s","remote":":1"}`,
	} {
		var out bytes.Buffer
		log := newLogger(&config.Config{NodeID: "n1", LogFormat: format}, settings.New(), &out)
		log.With("part", "a").Info("hello", "node", "n2", "member", "n3", "part", "b", "msg", "c", "after", 90*time.Second, "remote", &net.TCPAddr{Port: 1})
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %s, want %s", format, out.String(), want)
		}
	}
}

func TestLogLevelChanges(t *testing.T) {
	var out bytes.Buffer
	values := settings.New()
	level := &values.LogLevel
	level.Set(slog.LevelWarn)
	log := newLogger(&config.Config{NodeID: "n1", LogFormat: "text"}, values, &out)
	log.Info("one")
	level.Set(slog.LevelInfo - 2)
	log.Log(t.Context(), slog.LevelInfo-2, "two")
	log.Debug("three")
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "level=VERBOSE msg=two") {
		t.Errorf("got %s", got)
	}
}

func TestLogHidesUserData(t *testing.T) {
	err := errors.New(`in key "hush"`)
	for _, format := range []string{"text", "json"} {
		for hide, want := range map[bool]int{true: 0, false: 5} {
			var out bytes.Buffer
			values := settings.New()
			values.HideUserData.Store(hide)
			log := newLogger(&config.Config{NodeID: "n1", LogFormat: format}, values, &out)
			log.Warn("failed", "error", err, "text", err.Error(), "key", []byte("hush"), "list", []error{err})
			out.WriteString(nodeError{err, hide}.Error())
			if got := strings.Count(out.String(), "hush"); got != want {
				t.Errorf("%s, hiding %v: got the key %d times, want %d: %s", format, hide, got, want, &out)
			}
		}
	}
}
