//go:build integration

package limits

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// large stores values over 1 MB, which span several log entries, in every possible way.
func large(t *testing.T, tg *target) {
	length := size(20_000_000, 500_000_000)
	value := make([]byte, length)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(value)
	memory := atMost(128 + 8*length>>20)
	tg.attack(t, "a large value", memory, func(t *testing.T) (string, string) {
		if limit := fmt.Sprint(tg.do(t, "CONFIG", "GET", "proto-max-bulk-len")); limit != "map[proto-max-bulk-len:536870912]" {
			t.Errorf("CONFIG GET proto-max-bulk-len: %s", limit)
		}
		tg.do(t, "SET", "large", value)
		tg.wantStored(t, "large", value)
		return fmt.Sprintf("SET and GET of %d MB", length/1_000_000), "OK, and the same bytes"
	})
	tg.attack(t, "a large list, restored", memory, func(t *testing.T) (string, string) {
		const elements = 100
		for part := value; len(part) > 0; part = part[length/elements:] {
			tg.do(t, "RPUSH", "list", part[:length/elements])
		}
		payload, _ := tg.do(t, "DUMP", "list").(string)
		tg.do(t, "RESTORE", "copy", 0, payload)
		if n := tg.do(t, "LLEN", "copy"); n != int64(elements) {
			t.Errorf("%v elements came back of %d", n, elements)
		}
		tg.do(t, "DEL", "list", "copy")
		return fmt.Sprintf("DUMP and RESTORE of %d MB", len(payload)/1_000_000), "OK"
	})
	tg.attack(t, "a large value over HTTP", memory, func(t *testing.T) (string, string) {
		url := "http://" + tg.leader.HTTP + "/key/large"
		value[0]++
		for _, method := range []string{http.MethodPut, http.MethodGet} {
			req, err := http.NewRequest(method, url, nil)
			if method == http.MethodPut {
				req, err = http.NewRequest(method, url, bytes.NewReader(value))
			}
			proc.Must(t, err)
			req.Header.Set("Accept", "application/octet-stream")
			res, err := http.DefaultClient.Do(req)
			proc.Must(t, err)
			body, err := io.ReadAll(res.Body)
			res.Body.Close()
			if err != nil || res.StatusCode != http.StatusOK {
				t.Fatalf("%s: status %d, %.200s, %v", method, res.StatusCode, body, err)
			}
			if method == http.MethodGet && !bytes.Equal(body, value) {
				t.Errorf("got a different value of %d bytes", len(body))
			}
		}
		tg.wantStored(t, "large", value)
		tg.do(t, "DEL", "large")
		return fmt.Sprintf("PUT and GET of %d MB", length/1_000_000), "200, and the same bytes"
	})
}

// do runs a command on the leader and fails the test on error. The arguments may be too long to
// print.
func (tg *target) do(t *testing.T, args ...any) any {
	t.Helper()
	reply, err := tg.leader.Do(args...)
	if err != nil {
		t.Fatalf("%v: %v", args[0], err)
	}
	return reply
}

// wantStored checks a key's value on the leader and on a caught-up follower.
func (tg *target) wantStored(t *testing.T, key string, value []byte) {
	t.Helper()
	follower := tg.Follower()
	tg.WaitCaughtUp(follower)
	if got, _ := tg.do(t, "GET", key).(string); got != string(value) {
		t.Errorf("leader returned a different value of %d bytes", len(got))
	}
	if got, err := follower.ReadOnly().Get(t.Context(), key).Bytes(); err != nil || !bytes.Equal(got, value) {
		t.Errorf("follower returned a different value of %d bytes: %v", len(got), err)
	}
}
