package proc

import (
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestProcessRecordsItsExits(t *testing.T) {
	p := &Process{Name: "p", LogPath: filepath.Join(t.TempDir(), "log")}
	defer p.KillProcess()
	Must(t, p.Launch(exec.Command("sleep", "1000")))
	if p.Signal(syscall.SIGSTOP); !p.Paused() {
		t.Error("not paused after SIGSTOP")
	}
	if p.KillProcess(); p.Paused() || p.Running() {
		t.Error("still there after SIGKILL")
	}
	Must(t, p.CheckLog())

	Must(t, p.Launch(exec.Command("sh", "-c", "echo panic: planted; exit 2")))
	awaited := p.Await(Timeout, func() error { return errors.New("not ready") })
	for what, err := range map[string]error{"Await": awaited, "CheckLog": p.CheckLog()} {
		if err == nil || !strings.Contains(err.Error(), "planted") {
			t.Errorf("%s: got %v, want the panic", what, err)
		}
	}
	if exits := p.Exits(); len(exits) != 2 || !exits[0].Expected || exits[1].Expected || exits[1].Err == nil {
		t.Errorf("got %+v, want an expected exit and an unexpected failure", exits)
	}
}
