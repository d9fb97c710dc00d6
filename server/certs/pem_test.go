package certs

import (
	"bytes"
	"encoding/binary"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// Certificates and keys are often mangled by editors, shells and copy-paste.
func TestFileEncodings(t *testing.T) {
	dir := newCertDir(t)
	whole := filesOf(dir, "node1")
	for name, change := range map[string]func(string) string{
		"mark": func(s string) string { return "\ufeff" + s }, "CRLF": func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"CR": func(s string) string { return strings.ReplaceAll(s, "\n", "\r") }, "no line's end": strings.TrimSpace,
		"indented": func(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") },
		"UTF-16": func(s string) string {
			var out []byte
			for _, u := range utf16.Encode([]rune("\ufeff" + s)) {
				out = binary.LittleEndian.AppendUint16(out, u)
			}
			return string(out)
		},
	} {
		saved := t.TempDir()
		f := Files{filepath.Join(saved, "a"), filepath.Join(saved, "b"), filepath.Join(saved, "c"), "", ""}
		copyFile(t, whole.Cert, f.Cert, change)
		copyFile(t, whole.Key, f.Key, change)
		copyFile(t, whole.CA, f.CA, change)
		log := &logBuffer{}
		s, err := Open(f, AuthYes, log.logger())
		if err == nil {
			err = s.CheckNode("node1")
		}
		if err != nil || log.String() != "" {
			t.Errorf("%s: %v %s", name, err, log)
		}
	}
}

func copyFile(t *testing.T, from, to string, change func(string) string) {
	t.Helper()
	text, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, []byte(change(string(text))), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// If the files of two CAs are joined without a line break between them, both are read.
func TestConcatenatedCAs(t *testing.T) {
	dir, other := newCertDir(t), newCertDir(t)
	f, log := filesOf(dir, "node1"), &logBuffer{}
	text, err := os.ReadFile(filesOf(other, "node1").CA)
	if err != nil {
		t.Fatal(err)
	}
	f.CA = filepath.Join(t.TempDir(), "both.crt")
	copyFile(t, filesOf(dir, "node1").CA, f.CA, func(own string) string { return strings.TrimSpace(string(text)) + own })
	s := open(t, f, AuthYes, log)
	if err := s.CheckNode("node1"); err != nil {
		t.Error("the second CA: ", err)
	}
	f = filesOf(other, "node1")
	f.CA = s.files.CA
	if err := open(t, f, AuthYes, log).CheckNode("node1"); err != nil {
		t.Error("the first CA: ", err)
	}
	copyFile(t, f.CA, f.CA, func(both string) string { return strings.Replace(both, "MII", "M?I", 1) })
	open(t, filesOf(dir, "node1"), AuthYes, log)
	if s, err := Open(Files{whole(dir).Cert, whole(dir).Key, f.CA, "", ""}, AuthYes, log.logger()); err != nil || s.CheckNode("node1") != nil || !strings.Contains(log.String(), "damaged") {
		t.Errorf("a damaged part beside a whole one: %v, log %s", err, log)
	}
}

func whole(dir string) Files { return filesOf(dir, "node1") }

func TestInvalidPEM(t *testing.T) {
	dir := newCertDir(t)
	for want, change := range map[string]func(string) string{
		"is not a PEM file": func(s string) string {
			block, _ := pem.Decode([]byte(s))
			return string(block.Bytes)
		},
		"line 1: the private key is encrypted": func(string) string {
			return string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: bytes.Repeat([]byte{1}, 64)}))
		},
	} {
		f := whole(dir)
		f.Key = filepath.Join(t.TempDir(), "x.key")
		copyFile(t, whole(dir).Key, f.Key, change)
		if _, err := Open(f, AuthNo, (&logBuffer{}).logger()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
