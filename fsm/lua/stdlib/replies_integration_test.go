//go:build integration

package stdlib

import (
	"bytes"
	"flag"
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

var rewrite = flag.Bool("rewrite", false, "record the results of the real Redis in testdata")

// TestRedisLibraries checks that the recorded results are those of the real Redis. -rewrite records
// them.
func TestRedisLibraries(t *testing.T) {
	redis := realredis.Followed.Run(t).Client(t)
	do := func(t *testing.T, args ...string) []byte {
		command := make([][]byte, len(args))
		for i, a := range args {
			command[i] = []byte(a)
		}
		reply, err := redis.Do(command)
		if err != nil {
			t.Fatalf("%s: %v", args, err)
		}
		return reply
	}
	eachScript(t, *rewrite, func(t *testing.T, source string) []string {
		do(t, "SCRIPT", "FLUSH", "SYNC") // also resets settings from the previous script
		reply := do(t, "EVAL", source, "0")
		return replyTexts(t, reply)
	})
}

// replyTexts returns the elements of a reply.
func replyTexts(t *testing.T, reply []byte) (texts []string) {
	t.Helper()
	elements, ok := realredis.Elements(reply)
	if !ok {
		t.Fatalf("%q", reply)
	}
	for _, e := range elements {
		_, text, _ := bytes.Cut(e, []byte("\r\n"))
		texts = append(texts, string(bytes.TrimSuffix(text, []byte("\r\n"))))
	}
	return texts
}
