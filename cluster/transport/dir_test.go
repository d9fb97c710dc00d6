package transport

import (
	"bytes"
	"encoding/binary"
	"sync"
	"testing"
)

// A node that uses another node's ID gets none of that node's traffic, and its address is ignored.
func TestDirBelongsToID(t *testing.T) {
	var mu sync.Mutex
	learned := map[string]string{}
	b := newBook()
	n := start(t, b, Identity{"node1", "X"}, "", func(n *Transport) {
		n.cfg.Dir = func() string { return "d1" }
		n.cfg.OwnsDir = func(id, dir string) bool { return id != "node2" || dir == "d2" }
		n.cfg.OnAddress = func(id, addr string) {
			mu.Lock()
			defer mu.Unlock()
			learned[id] = addr
		}
		n.Raft()
	})
	has := func(id string) bool { mu.Lock(); defer mu.Unlock(); return learned[id] != "" }
	stray := start(t, b, Identity{"node2", "X"}, "", func(n *Transport) { n.cfg.Dir = func() string { return "d9" } })

	_, err := n.Call(callCtx(t), "node2", kindEcho, nil)
	wantRefusal(t, err, RefusedDir)
	if _, _, err := n.CallAddr(callCtx(t), stray.Addr(), kindIntro, nil); err != nil {
		t.Errorf("introduction to it: %v", err)
	}
	mustEcho(t, stray, "node1") // its calls are served, so that it can learn what is wrong
	if has("node2") || n.HasInbound("node2") {
		t.Error("the impostor's address was learned, or its connection counted as a member's")
	}
	right := start(t, b, Identity{"node2", "X"}, "", func(n *Transport) { n.cfg.Dir = func() string { return "d2" } })
	for _, tt := range []struct {
		name string
		h    hello
		want Refusal
	}{
		{"raft from the stray", hello{stream: streamRaft, peer: Peer{"node2", "X", ""}, dir: "d9"}, RefusedDir},
		{"call from the stray", hello{stream: streamCall, peer: Peer{"node2", "X", ""}, dir: "d9"}, 0},
		{"raft from the right one", hello{stream: streamRaft, peer: Peer{"node2", "X", ""}, dir: "d2"}, 0},
		{"raft from one that is not known", hello{stream: streamRaft, peer: Peer{"node3", "X", ""}, dir: "d3"}, 0},
		{"raft from an older version", hello{stream: streamRaft, peer: Peer{"node2", "X", ""}}, 0},
	} {
		tt.h.version, tt.h.receiver = protocolVersion, "node1"
		tt.h.instance = right.instance // a different instance, if processed late, would abort the call below
		_, a := dialRaw(t, n, tt.h)
		if a.refusal != tt.want || a.dir != "d1" {
			t.Errorf("%s: refusal %d by %q, want %d", tt.name, a.refusal, a.dir, tt.want)
		}
	}
	mustEcho(t, n, "node2")
	if !has("node2") {
		t.Errorf("the right node's address %s was not learned", right.Addr())
	}
}

// Older versions omit the data directory from the handshake.
func TestHandshakeWithOlderVersion(t *testing.T) {
	h := hello{version: protocolVersion, stream: streamCall, receiver: "node1", instance: 7, peer: Peer{"node2", "X", "h:1"}, dir: "d"}
	msg, err := h.append(nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := readHello(bytes.NewReader(msg)); err != nil || got != h {
		t.Errorf("%+v came back as %+v, %v", h, got, err)
	}
	old := msg[:len(msg)-2] // drop "d" and its length
	size := old[len(magic)+1:]
	binary.LittleEndian.PutUint16(size, binary.LittleEndian.Uint16(size)-2)
	h.dir = ""
	if got, err := readHello(bytes.NewReader(old)); err != nil || got != h {
		t.Errorf("without a data directory it came back as %+v, %v, want %+v", got, err, h)
	}
}
