package logadapter

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// hclog.Fmt values are rendered as text.
func TestLoggerExpandsFormats(t *testing.T) {
	var out bytes.Buffer
	var l hclog.Logger = &adapter{log: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: Verbose}))}
	args := []any{"servers", hclog.Fmt("%+v", []struct{ ID string }{{"n1"}}), "percent-complete", hclog.Fmt("%0.2f%%", 100.0), "n", 1}
	l.With("part", hclog.Fmt("%d of %d", 1, 2)).Info("hello", args...)
	l.Info("plain", "bad", hclog.Format(nil))
	for _, want := range []string{`part="1 of 2"`, `servers=[{ID:n1}]`, `percent-complete=100.00%`, `n=1`, `msg=plain bad=[]`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %s in %s", want, out.String())
		}
	}
	if _, ok := args[1].(hclog.Format); !ok {
		t.Error("the caller's arguments were changed")
	}
}

// Raft's types are rendered as text in JSON, and its "node" key is renamed. Repeated warnings are
// logged once a minute, and routine events at the verbose level.
func TestRaftLogger(t *testing.T) {
	var out bytes.Buffer
	options := &slog.HandlerOptions{Level: slog.LevelInfo}
	l := &adapter{log: slog.New(slog.NewJSONHandler(&out, options)).With("node", "n1")}
	for range 3 {
		l.Error("failed to heartbeat to", "peer", "n2")
		l.Info("entering candidate state", "node", &raft.Raft{})
		l.Error("failed to restore snapshot", "node", raft.Server{ID: "n2"}, "error", errors.New("no"))
	}
	want := `"msg":"failed to restore snapshot","node":"n1","member":"{Suffrage:Voter ID:n2 Address:}","error":"no"}`
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, want) {
		t.Errorf("got %s, want a line with %s", got, want)
	}
	out.Reset()
	options.Level = Verbose
	l = &adapter{log: slog.New(slog.NewJSONHandler(&out, options))}
	l.Error("failed to heartbeat to", "peer", "n2")
	if !strings.Contains(out.String(), "failed to heartbeat to") {
		t.Error("routine messages are missing at the verbose level")
	}
}

// Every routine message must still appear in hashicorp/raft's source. If an upgrade rewords one, it
// becomes a warning again.
func TestRoutineMessagesExistInRaft(t *testing.T) {
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/hashicorp/raft").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(dir)), "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var source strings.Builder
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		source.Write(text)
	}
	for msg := range routine {
		if !strings.Contains(source.String(), `("`+msg+`"`) {
			t.Errorf("hashicorp/raft does not log %q", msg)
		}
	}
}
