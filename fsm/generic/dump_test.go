package generic_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
)

// dumpSamples returns commands that create key k, each with a command that reads the whole value.
func dumpSamples() map[string]struct{ make, show []string } {
	type sample = struct{ make, show []string }
	samples := map[string]sample{}
	for name, text := range map[string]string{
		"empty": "", "int8": "-128", "int16": "32767", "int32": "-2147483648", "int64": "2147483648", "no int": "007", "text": "hello",
		"binary": "\x00\xff\r\n", "packed": strings.Repeat("abc", 500), "long": strings.Repeat("x", 70_000) + "y",
		"14 bits": strings.Repeat("\x00\x01\x02\x03", 500), "20": strings.Repeat("q", 20), "21": strings.Repeat("q", 21),
	} {
		samples["string "+name] = sample{[]string{"SET", "k", text}, []string{"GET", "k"}}
	}
	hash := func(name string, pairs ...string) {
		samples["hash "+name] = sample{append([]string{"HSET", "k"}, pairs...), []string{"HGETALL", "k"}}
	}
	hash("one", "f", "v")
	hash("numbers", "0", "127", "-1", "128", "4095", "-4096", "4096", "32767", "32768", "-8388608", "8388608", "2147483647", "2147483648", "-9223372036854775808")
	hash("strings", "", "", "a", strings.Repeat("v", 63), "b", strings.Repeat("v", 64), "\x00", "\xff")
	hash("long value", "a", strings.Repeat("v", 65), "b", strings.Repeat("w", 5000))
	var many []string
	for i := range 600 {
		many = append(many, fmt.Sprint("field", i), fmt.Sprint(i))
	}
	hash("small of many", many[:1000]...)
	hash("large", many...)
	return samples
}

// payload returns the content of a bulk string reply.
func payload(t *testing.T, reply []byte) string {
	t.Helper()
	_, text, ok := bytes.Cut(reply, []byte("\r\n"))
	if !ok || reply[0] != '$' {
		t.Fatalf("DUMP replied %.100q", reply)
	}
	return string(bytes.TrimSuffix(text, []byte("\r\n")))
}

// TestRestoreGrows checks that Grows bounds the size of the restored value.
func TestRestoreGrows(t *testing.T) {
	our := cmdtest.NewStore(2)
	for name, s := range dumpSamples() {
		our.Do("FLUSHALL")
		our.Do(s.make...)
		args := command.Args{[]byte("RESTORE"), []byte("copy"), []byte("0"), []byte(payload(t, our.Do("DUMP", "k")))}
		before := our.Space.Bytes()
		v := our.Space.View(0, keyspace.Instant{})
		v.ClusterVersion = feature.Import
		restore, _ := our.Table.Get(args[0])
		predicted := restore.Grows(v, args)
		if got := our.Do("RESTORE", "copy", "0", string(args[3])); string(got) != "+OK\r\n" {
			t.Fatalf("%s: %q", name, got)
		}
		if grown := our.Space.Bytes() - before; grown > predicted {
			t.Errorf("%s: grew by %d bytes, predicted %d", name, grown, predicted)
		}
	}
}
