package importer

import (
	"bytes"
	"fmt"
	"io"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
)

// eachCommand calls fn with the arguments of each command in step.
func eachCommand(t *testing.T, step []byte, fn func(args [][]byte)) {
	t.Helper()
	if !importstep.Valid(step) {
		t.Error("malformed step")
		return
	}
	for r := importstep.NewReader(step); r.Next(1); {
		fn(r.Commands[0].Args)
	}
}

func TestSorterKeepsEachKeyInOrder(t *testing.T) {
	const commands, keys, limit = 20_000, 300, 200_000
	sizes := []int{0, 1, 100, 100, 100, chunkSize / 2, 3 * chunkSize}
	var s slotSorter
	got := 0
	drain := func(keep int, next []int) {
		for s.size > keep {
			eachCommand(t, s.moveTo(nil), func(args [][]byte) {
				key, _ := strconv.Atoi(string(args[1]))
				if want := next[key]*keys + key; string(args[2]) != strconv.Itoa(want) || len(args[3]) != sizes[want%len(sizes)] {
					t.Fatalf("key %d: got command %s with %d bytes, want command %d", key, args[2], len(args[3]), want)
				}
				next[key]++
				got++
			})
		}
	}
	next := make([]int, keys)
	for i := range commands {
		s.add(importstep.Command{Args: append(client.Args("SET", strconv.Itoa(i%keys), strconv.Itoa(i)), make([]byte, sizes[i%len(sizes)]))})
		drain(limit, next)
	}
	if drain(0, next); got != commands {
		t.Errorf("got %d commands, want %d", got, commands)
	}
}

func TestSorterOrdersByPosition(t *testing.T) {
	const keys, commands = 3000, 9000
	position := fsm.KeyOrder("cluster")
	var s slotSorter
	for i := range commands {
		s.add(importstep.Command{Args: append(client.Args("SET", strconv.Itoa(i%keys), strconv.Itoa(i)), make([]byte, i%7*500))})
	}
	s.position = position
	got, lastPos, lastCommand := 0, uint64(0), 0
	for s.size > 0 {
		eachCommand(t, s.moveTo(nil), func(args [][]byte) {
			pos := position(args[1])
			command, _ := strconv.Atoi(string(args[2]))
			if pos < lastPos || pos == lastPos && command < lastCommand {
				t.Fatalf("command %d at position %d follows command %d at %d", command, pos, lastCommand, lastPos)
			}
			got, lastPos, lastCommand = got+1, pos, command
		})
	}
	if got != commands {
		t.Errorf("got %d commands, want %d", got, commands)
	}
}

// stringFile returns an RDB file of n keys with 100-byte values.
func stringFile(t *testing.T, n int) *bytes.Reader {
	var file bytes.Buffer
	f := rdb.NewFile(&file, rdb.Oldest, false)
	f.Database(0, n, 0)
	for i := range n {
		f.String(rdb.Key{Name: fmt.Append(nil, "key:", i)}, fmt.Appendf(nil, "v%099d", i))
	}
	if _, err := f.Close(); err != nil {
		t.Fatal(err)
	}
	return bytes.NewReader(file.Bytes())
}

func TestLoadGroupsKeysBySlot(t *testing.T) {
	const keys = 50_000
	run := NewLocal(fsm.New())
	jumps, last := 0, 0
	load := Load{Out: io.Discard, DB: client.AllDatabases, To: Local(func(args [][]byte) []byte {
		if string(args[1]) == "RUN" {
			eachCommand(t, args[6], func(args [][]byte) {
				slots := resp.Slot(args[1]) * sortBuckets / resp.Slots
				if slots != last {
					jumps, last = jumps+1, slots
				}
			})
		}
		return run(args)
	})}
	if err := load.RDB(t.Context(), "file", stringFile(t, keys), 0); err != nil {
		t.Fatal(err)
	}
	if got, want := string(run(client.Args("DBSIZE"))), fmt.Sprintf(":%d\r\n", keys); got != want {
		t.Errorf("DBSIZE = %q, want %q", got, want)
	}
	if jumps > keys/4 {
		t.Errorf("%d of %d keys are in another slot range than the key before, want at most a quarter", jumps, keys)
	}
}

func TestTallyBoundsHeldKeys(t *testing.T) {
	for _, window := range []int{0, 2 * stepSize} {
		w, err := newWriter(t.Context(), Local(func([][]byte) []byte { return []byte("*0\r\n") }), newReporter(io.Discard), "test")
		if err != nil {
			t.Fatal(err)
		}
		defer w.disconnect()
		keys, value := keyTally{window: window}, make([]byte, 1000)
		for i := range 3000 {
			if err := keys.put(w, importstep.Command{Args: [][]byte{wordSet, fmt.Append(nil, i), value}}); err != nil {
				t.Fatal(err)
			}
			if keys.running && keys.held.size > window {
				t.Fatalf("%d bytes are held, want at most %d", keys.held.size, window)
			}
		}
		if !keys.running {
			t.Error("no key was sent")
		}
	}
}

// A leader gives each larger proposal a log entry and a sync of its own.
func TestStepsCanShareLogEntries(t *testing.T) {
	const maxShared = 255 << 10
	w, err := newWriter(t.Context(), Local(func(args [][]byte) []byte {
		if size := argsSize(args); size > maxShared {
			t.Errorf("a step has %d bytes, want at most %d", size, maxShared)
		}
		return []byte("*0\r\n")
	}), newReporter(io.Discard), "test")
	if err != nil {
		t.Fatal(err)
	}
	defer w.disconnect()
	for size := 0; size < stepSize-100; size += 1000 {
		if err := w.put(importstep.Command{Args: [][]byte{wordSet, []byte("key"), make([]byte, size)}}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.flush(); err != nil {
		t.Fatal(err)
	}
}
