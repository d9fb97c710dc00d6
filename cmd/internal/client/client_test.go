package client

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"host":                           "tcp host:6379 : -1 false",
		":7000":                          "tcp 127.0.0.1:7000 : -1 false",
		"[::1]:7000":                     "tcp [::1]:7000 : -1 false",
		"redis://secret@host/":           "tcp host:6379 :secret -1 false",
		"redis://:secret@host:1/3":       "tcp host:1 :secret 3 false",
		"rediss://me:p%2Fw@d@host":       "tcp host:6379 me:p/w@d -1 true",
		"unix://me:secret@/run/r@1.sock": "unix /run/r@1.sock me:secret -1 false",
	} {
		a, err := Parse(text)
		if got := fmt.Sprint(a.Network, " ", a.Host, " ", a.User, ":", a.Password, " ", a.DB, " ", a.TLS != nil); got != want || err != nil {
			t.Errorf("%s: %s, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"http://:secret@host", "redis://me:secret/x@host", "redis://me:1/secret@host", "redis://me:1#secret@host", "redis://me:secret%@host", "redis://:secret@host/db"} {
		if _, err := Parse(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestAtKeepsCredentials(t *testing.T) {
	a, _ := Parse("redis://me:secret@host")
	for target, want := range map[string]string{"other:1": "other:1", ":2": "host:2", "::1:3": "[::1]:3", "[::1]:4": "[::1]:4"} {
		if got := a.At(target); got.Host != want || got.Password != "secret" {
			t.Errorf("%s: %s", target, got)
		}
	}
}

// File stops exactly at the end of the RDB data however the input is chunked, and reports
// truncation.
func TestFile(t *testing.T) {
	mark := strings.Repeat("0123456789", 4)
	content := strings.Repeat("x"+mark[:39], 50)
	for _, sent := range []string{"\n\n$EOF:" + mark + "\r\n" + content + mark, fmt.Sprint("\n$", len(content), "\r\n", content)} {
		for _, arrive := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, iotest.DataErrReader} {
			read := func(sent string) (*Conn, string, error) {
				c := &Conn{In: bufio.NewReaderSize(arrive(strings.NewReader(sent)), 100)}
				file, _, err := c.File()
				if err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(file)
				return c, string(got), err
			}
			c, got, err := read(sent + "+next\r\n")
			if next, _ := c.Line(); got != content || err != nil || next != "+next" {
				t.Errorf("%d bytes, %v, then %q", len(got), err, next)
			}
			if _, _, err := read(sent[:len(sent)-1]); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("cut off: %v", err)
			}
		}
	}
	c := &Conn{In: bufio.NewReader(strings.NewReader("-NOPERM no\r\n"))}
	if _, _, err := c.File(); Code(err) != "NOPERM" {
		t.Errorf("a refusal: %v", err)
	}
}

func TestPrintable(t *testing.T) {
	if got := Printable("é\x1b[2J\nb\u009b\x9b\r"); got != "é\ufffd[2J; b\ufffd\ufffd\ufffd" {
		t.Errorf("%q", got)
	}
}
