//go:build linux

package load

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

var multiplexedKeys = Keyspace{Keys: 10, Size: 8}

// fakeBroker serves one run of a Multiplexed load.
type fakeBroker struct {
	replies map[string]string // replaces the reply to a command
	copies  map[string]int    // how often a message is delivered, if not once
	window  int               // a reply is held back until this many requests are in flight, or the client pauses

	seen        []string // the commands before endMessage
	maxInFlight int
}

// run runs a load against the broker.
func (b *fakeBroker) run(t *testing.T, l Multiplexed, duration time.Duration) (*Outcome, error) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer ln.Close()
	serving.Go(func() {
		var conns [2]net.Conn
		for i := range conns {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			conns[i] = conn
		}
		b.serve(conns[0], conns[1])
	})
	l.Addr, l.Over = ln.Addr().String(), multiplexedKeys
	return l.Run(t.Context(), duration)
}

func (b *fakeBroker) serve(client, subscriber net.Conn) {
	if _, err := command(bufio.NewReader(subscriber)); err != nil {
		return
	}
	fmt.Fprint(subscriber, "*3\r\n+subscribe\r\n+channel\r\n:1\r\n")
	in := bufio.NewReader(client)
	var held []string
	for {
		if len(held) > 0 && (len(held) >= b.window || isQuiet(client, in)) {
			_, _ = io.WriteString(client, held[0]) // the next read fails too
			held = held[1:]
			continue
		}
		args, err := command(in)
		if err != nil {
			return
		}
		held = append(held, b.execute(args, subscriber))
		b.maxInFlight = max(b.maxInFlight, len(held))
	}
}

// isQuiet reports whether the client sends nothing for a moment.
func isQuiet(client net.Conn, in *bufio.Reader) bool {
	_ = client.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	_, err := in.Peek(1)
	_ = client.SetReadDeadline(time.Time{})
	return err != nil
}

// execute returns the reply to a command.
func (b *fakeBroker) execute(args []string, subscriber net.Conn) string {
	name, value := args[0], multiplexedKeys.Value()
	if name != "PUBLISH" || args[2] != string(endMessage) {
		b.seen = append(b.seen, name)
	}
	if reply, ok := b.replies[name]; ok {
		return reply
	}
	switch name {
	case "GET":
		return fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
	case "SET":
		return "+OK\r\n"
	case "BLPOP":
		return string(encode([]byte(args[1]), value))
	case "PUBLISH":
		copies, ok := b.copies[args[2]]
		if !ok {
			copies = 1
		}
		fmt.Fprint(subscriber, strings.Repeat(string(encode(wordsOf([]string{"message", args[1], args[2]})...)), copies))
	}
	return ":1\r\n"
}

var everyCommand = Mix{Commands: []Command{Get, Set, Publish, RPush, BLPop}}

func TestMultiplexedKeepsItsRequestsInFlight(t *testing.T) {
	const inFlight = 4
	for duration := 50 * time.Millisecond; ; duration *= 2 { // a busy machine needs longer to refill the window
		b := &fakeBroker{window: inFlight + 1}
		out, err := b.run(t, Multiplexed{InFlight: inFlight, Mix: everyCommand}, duration)
		if err != nil {
			t.Fatal(err)
		}
		if out.Requests != len(b.seen) || b.maxInFlight > inFlight {
			t.Fatalf("counted %d of %d requests, with %d in flight; want all, with %d", out.Requests, len(b.seen), b.maxInFlight, inFlight)
		}
		got, want := strings.Join(b.seen, " "), "GET SET PUBLISH RPUSH BLPOP GET SET"
		if b.maxInFlight == inFlight && strings.HasPrefix(got, want) {
			return
		}
		if duration > 5*time.Second {
			t.Fatalf("got %q with %d in flight, want %q with %d", got, b.maxInFlight, want, inFlight)
		}
	}
}

func TestMultiplexedDrawsARandomMix(t *testing.T) {
	b := &fakeBroker{}
	if _, err := b.run(t, Multiplexed{InFlight: 200, Mix: Mix{Commands: []Command{Get, Set}, Random: true}}, 0); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(b.seen, " ")
	if sets := strings.Count(got, "SET"); sets < 80 || sets > 120 || !strings.Contains(got, "SET SET") {
		t.Errorf("got %q, want about 100 SETs in a random order", got)
	}
}

func TestMultiplexedChecksRepliesAndMessages(t *testing.T) {
	for _, tt := range []struct {
		name   string
		broker fakeBroker
		want   string
	}{
		{"error", fakeBroker{replies: map[string]string{"SET": "-TRYAGAIN\r\n"}}, "request 2: the server answered: TRYAGAIN"},
		{"missing key", fakeBroker{replies: map[string]string{"GET": "$-1\r\n"}}, `request 1: got "$-1\r\n"`},
		{"wrong value", fakeBroker{replies: map[string]string{"GET": "$8\r\n12345678\r\n"}}, `request 1: got "12345678\r\n"`},
		{"no receiver", fakeBroker{replies: map[string]string{"PUBLISH": ":0\r\n"}}, `request 3: got ":0\r\n"`},
		{"element left over", fakeBroker{replies: map[string]string{"RPUSH": ":2\r\n"}}, `request 4: got ":2\r\n"`},
		{"empty list", fakeBroker{replies: map[string]string{"BLPOP": "*-1\r\n"}}, `request 5: got "*-1\r\n"`},
		{"gap", fakeBroker{copies: map[string]int{"1": 0}}, "got message 2, want 1"},
		{"duplicate", fakeBroker{copies: map[string]int{"1": 2}}, "got message 1, want 2"},
		{"last message lost", fakeBroker{copies: map[string]int{"3": 0}}, "received 3 of 4 messages"},
	} {
		_, err := tt.broker.run(t, Multiplexed{InFlight: 20, Mix: everyCommand}, 0)
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %s", tt.name, err, tt.want)
		}
	}
}
