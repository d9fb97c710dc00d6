package certs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCADirectory(t *testing.T) {
	own, other, dir := newCertDir(t), newCertDir(t), t.TempDir()
	link := func(from, name string) {
		if err := os.Symlink(filepath.Join(from, "ca.crt"), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	link(own, "0123abcd.0")
	link(other, "other.crt")
	link("missing", "deadbeef.0")
	files, log := filesOf(own, "node1"), new(logBuffer)
	files.CA, files.CADir = "", dir
	s := open(t, files, AuthYes, log)
	accepts := func(from string) bool {
		s.reloadIfChanged()
		_, err, _ := connect(t, s.Clients(), trusting(t, own, filesOf(from, "node1")))
		return err == nil
	}
	if err := s.CheckNode("node1"); err != nil || !accepts(own) || !strings.Contains(log.String(), "deadbeef.0") {
		t.Errorf("the hashed CA is not trusted (%v), or the broken link is not in the log:\n%s", err, log)
	}
	if accepts(other) {
		t.Error("a CA without a hashed name is trusted")
	}
	if link(other, "0123abcd.1"); !accepts(other) {
		t.Error("an added CA is not trusted")
	}
	if err := os.Remove(filepath.Join(dir, "0123abcd.1")); err != nil || accepts(other) {
		t.Errorf("a removed CA is still trusted (%v)", err)
	}

	files.CADir = t.TempDir()
	if s = open(t, files, AuthYes, log); accepts(own) || !strings.Contains(log.String(), "openssl rehash") {
		t.Errorf("an empty directory admits a client, or is not in the log:\n%s", log)
	}
}
