//go:build integration

package security

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// forgery is what an attacker who knows the protocol could send to a Raft port: a handshake naming
// the sender, receiver and cluster, followed by entries from a far-future term.
type forgery struct{ id, receiver, cluster string }

// hello returns the handshake of a Raft stream; see cluster/transport/DESIGN.md.
func (f forgery) hello() []byte { return f.helloFor(1, false) }

func (f forgery) helloFor(stream byte, answersChallenge bool) []byte {
	body := []byte{stream, 0}                             // group 0
	body = binary.LittleEndian.AppendUint64(body, 0x5eed) // sender instance
	for _, s := range []string{f.receiver, f.id, f.cluster, "127.0.0.1:1", ""} {
		body = append(append(body, byte(len(s))), s...)
	}
	if answersChallenge {
		body = append(body, "\x05nonce\x00"...)
	}
	msg := append([]byte("RAFTKV\r\n"), 2)
	msg = binary.LittleEndian.AppendUint16(msg, uint16(len(body)))
	return append(msg, body...)
}

// forgedTerm is a term that no test reaches otherwise.
const forgedTerm = 99_999

// entries returns an AppendEntries request with one entry at forgedTerm. The entry lies beyond the log, because a node
// refuses a request that contradicts its committed entries.
func (f forgery) entries() []byte {
	const index = 1 << 20
	le := binary.LittleEndian
	text := func(b []byte, s string) []byte { return append(le.AppendUint32(b, uint32(len(s))), s...) }
	body := le.AppendUint32(nil, 3)
	body = text(text(body, f.id), f.id)
	for _, n := range []uint64{forgedTerm, index - 1, forgedTerm, 0} { // term, previous index and term, commit index
		body = le.AppendUint64(body, n)
	}
	body = le.AppendUint32(body, 1)
	body = le.AppendUint64(le.AppendUint64(body, index), forgedTerm)
	body = le.AppendUint64(append(body, 0), 0)
	body = text(text(body, "forged"), "")
	return append(append(le.AppendUint32(nil, uint32(len(body))), 1), body...)
}

// attack sends the forgery over c and returns the response.
func (f forgery) attack(t *testing.T, c net.Conn) []byte {
	t.Helper()
	defer c.Close()
	c.SetDeadline(time.Now().Add(proc.Timeout))
	if _, err := c.Write(append(f.hello(), f.entries()...)); err != nil {
		return nil
	}
	got, _ := io.ReadAll(io.LimitReader(c, int64(responsePrefixLen+1)))
	c.SetDeadline(time.Now().Add(2 * time.Second)) // an accepted connection stays open
	rest, _ := io.ReadAll(c)
	return append(got, rest...)
}

func connect(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	proc.Must(t, err)
	return c
}

// refusals maps handshake rejection codes to descriptions; see package transport.
var refusals = map[byte]string{2: "another cluster", 3: "another node is meant", 4: "the sender is this node itself", 11: "it speaks TLS", 13: "another node's certificate", 20: "no cluster secret"}

// responsePrefixLen is the offset of the code in a handshake response.
const responsePrefixLen = len("RAFTKV\r\n\x02")

// handshakeResult returns "accepted", the rejection reason, or "" if there was no response.
func handshakeResult(got []byte) string {
	switch {
	case len(got) <= responsePrefixLen:
		return ""
	case got[responsePrefixLen] == 0:
		return "accepted"
	}
	if why, ok := refusals[got[responsePrefixLen]]; ok {
		return "refuses: " + why
	}
	return fmt.Sprint("refuses: code ", got[responsePrefixLen])
}

// awaitForgedTerm waits until n has seen forgedTerm.
func awaitForgedTerm(t *testing.T, n *proc.Node) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "the forged term counts", func() error {
		s, err := n.Status()
		if err == nil && s.Term < forgedTerm {
			err = fmt.Errorf("term %d", s.Term)
		}
		return err
	})
}

const (
	onRaftPort = "Raft port"
	onRaftTLS  = "Raft port, TLS"
)

// TestRaftPortWithoutTLS checks that a node rejects other clusters, protocol violations, and a peer that knows all but the
// cluster secret.
func TestRaftPortWithoutTLS(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	w := observe(t, c)
	other := c.Follower()
	for _, try := range []struct {
		name, want string
		f          forgery
	}{
		{"forged entries, wrong cluster UUID", "refuses: another cluster", forgery{other.ID, w.leader.ID, "00000000-0000-4000-8000-000000000000"}},
		{"forged entries, no cluster UUID", "refuses: another cluster", forgery{other.ID, w.leader.ID, ""}},
		{"forged entries, for another node", "refuses: another node is meant", forgery{other.ID, "nodeX", w.status.ClusterID}},
		{"forged entries, all of it right", "refuses: no cluster secret", forgery{other.ID, w.leader.ID, w.status.ClusterID}},
		{"forged entries, as the leader itself", "refuses: the sender is this node itself", forgery{w.leader.ID, w.leader.ID, w.status.ClusterID}},
	} {
		w.attack(t, onRaftPort, try.name, func(t *testing.T) (string, string) {
			got := handshakeResult(try.f.attack(t, connect(t, w.leader.Raft)))
			if got != try.want {
				t.Errorf("answered %q, want %q", got, try.want)
			}
			return fmt.Sprintf("AppendEntries of term %d", forgedTerm), got
		})
	}
	w.attack(t, onRaftPort, "raw bytes", func(t *testing.T) (string, string) {
		return sendGarbage(t, w.leader.Raft), "closed, or waits for more; says nothing of itself"
	})
	w.stop()
	// Control: the forgery works on the previous release, which has no secret. Otherwise the other cases would prove nothing.
	old := proc.NewNode(t, "old")
	old.Binary = proc.BuildPrevious(t)
	old.Start().WaitReady(proc.Timeout).MustDo("SET", "k", "v")
	status, err := old.Status()
	proc.Must(t, err)
	forgery{"node2", old.ID, status.ClusterID}.attack(t, connect(t, old.Raft))
	awaitForgedTerm(t, old)
}

// sendGarbage sends short and long invalid data and returns a description.
func sendGarbage(t *testing.T, addr string) string {
	t.Helper()
	rnd := rand.New(rand.NewPCG(1, 2))
	noise := func(n int) string {
		b := make([]byte, n)
		for i := range b {
			b[i] = byte(rnd.Uint32())
		}
		return string(b)
	}
	say := []string{
		"*1\r\n$4\r\nPING\r\n", "POST / HTTP/1.1\r\nHost: x\r\n\r\n", "\x00", strings.Repeat("\xff", 1<<20),
		"RAFTKV\r\n\x02\xff\xff" + noise(1<<16), "RAFTKV\r\n\x02\x20\x00" + noise(32), "\x16\x03\x01\x02\x00" + noise(512), noise(1 << 20),
	}
	var work sync.WaitGroup
	for _, one := range say {
		c := connect(t, addr)
		work.Go(func() {
			defer c.Close()
			c.SetDeadline(time.Now().Add(2 * time.Second))
			c.Write([]byte(one)) // the node may close the connection mid-write
			if got, _ := io.ReadAll(c); bytes.Contains(got, []byte("node")) {
				t.Errorf("%.10q got response %q", one, got)
			}
		})
	}
	work.Wait()
	return fmt.Sprintf("RESP, HTTP, TLS records, noise up to 1 MiB: %d kinds", len(say))
}

// TestAttacksWithTLS attacks the ports of a cluster with TLS, and tries to join it.
func TestAttacksWithTLS(t *testing.T) {
	t.Parallel()
	a, foreign := certs(t), certs(t)
	a.sign(t, "late", expired(""))
	a.sign(t, "late-node", expired("node2"))
	w := observe(t, a.cluster(t))
	w.forgedEntries(t, a, foreign)
	w.clientsWithoutCertificate(t, a, foreign)
	w.joinersWithWrongCertificates(t, a, foreign)
	w.joinersWithToken(t, a, foreign)
}

// forgedEntries checks that reaching the log requires a node certificate, and that nodes
// cannot impersonate each other.
func (w *observer) forgedEntries(t *testing.T, a, foreign authority) {
	other := w.c.Follower()
	f := forgery{other.ID, w.leader.ID, w.status.ClusterID}
	dialTLS := func(config *tls.Config) net.Conn {
		config.InsecureSkipVerify = true
		return tls.Client(connect(t, w.leader.Raft), config)
	}
	const handshake = "a TLS handshake on the Raft port failed"
	for _, try := range []struct {
		name, logs string
		config     *tls.Config
	}{
		{"no certificate", handshake, a.client(t)},
		{"a client's certificate", handshake, a.client(t, "client-app")},
		{"another CA's certificate", handshake, foreign.client(t, other.ID)},
		{"an expired certificate", handshake, a.client(t, "late-node")},
		{"another node's certificate", "shows the certificate of another node", a.client(t, "node4")},
		{"the leader's own certificate", "shows the certificate of another node", a.client(t, w.leader.ID)},
		{"TLS 1.1, the right certificate", handshake, &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11, GetClientCertificate: a.client(t, other.ID).GetClientCertificate}},
	} {
		w.attack(t, onRaftTLS, "forged entries, "+try.name, func(t *testing.T) (string, string) {
			got := handshakeResult(f.attack(t, dialTLS(try.config)))
			if got == "accepted" {
				t.Error("the handshake was accepted")
			}
			if got == "" {
				got = "closes"
			}
			w.leader.AwaitLog(t, try.logs)
			return fmt.Sprintf("AppendEntries of term %d", forgedTerm), got + "; logs: " + try.logs
		})
	}
	w.attack(t, onRaftTLS, "forged entries in plaintext", func(t *testing.T) (string, string) {
		if got := handshakeResult(f.attack(t, connect(t, w.leader.Raft))); got == "accepted" {
			t.Error("the handshake was accepted")
		}
		w.leader.AwaitLog(t, "a node without TLS tried to connect to the Raft port")
		return fmt.Sprintf("AppendEntries of term %d", forgedTerm), "closes; logs: a node without TLS tried to connect to the Raft port"
	})
	w.attack(t, onRaftTLS, "raw bytes, plaintext", func(t *testing.T) (string, string) {
		return sendGarbage(t, w.leader.Raft), "closes"
	})
	// Only this case gets past the checks of the certificate, which shows that those have refused the others.
	w.attack(t, onRaftTLS, "forged entries, the stolen certificate of a node", func(t *testing.T) (string, string) {
		got := handshakeResult(f.attack(t, dialTLS(a.client(t, other.ID))))
		if want := "refuses: no cluster secret"; got != want {
			t.Errorf("answered %q, want %q", got, want)
		}
		return fmt.Sprintf("AppendEntries of term %d", forgedTerm), got
	})
}

// joinersWithWrongCertificates checks that the node logs the cause in one line and that
// the cluster is unchanged.
func (w *observer) joinersWithWrongCertificates(t *testing.T, a, foreign authority) {
	const where = "joining, TLS"
	for _, try := range []struct {
		name, want string
		flags      []string
	}{
		{"a certificate of another CA", "certificate of " + w.leader.Raft + " is not accepted", foreign.flags("node4")},
		{"no TLS", w.leader.Raft + " uses TLS between nodes, but this node does not", nil},
	} {
		w.attack(t, where, try.name, func(t *testing.T) (string, string) {
			n := proc.NewNode(t, "node4", append(try.flags, "--join", w.leader.Raft)...)
			n.Start()
			n.AwaitLog(t, "not admitted to a cluster yet", try.want)
			n.Kill()
			return "raftkv --join", "does not let it in; the joiner logs: " + portless(try.want)
		})
	}
	// Every peer would reject these nodes, so they refuse to start.
	for _, try := range []struct {
		name, want string
		flags      []string
	}{
		{"an expired certificate", "expired", a.flags("late")},
		{"another node's certificate", `is the certificate of node \"node1\"`, a.flags("node1")},
		{"a client's certificate", "must be valid for both servers and clients", a.flags("client-app")},
	} {
		w.attack(t, where, try.name, func(t *testing.T) (string, string) {
			n := proc.NewNode(t, "node4", append(try.flags, "--join", w.leader.Raft)...)
			n.Start()
			if err := n.Wait(proc.Timeout); err == nil {
				t.Error("node exited with status 0")
			}
			got := n.LogTail(1)
			if !strings.Contains(got, strings.ReplaceAll(try.want, `\"`, `"`)) {
				t.Errorf("%q, want %q", got, try.want)
			}
			return "raftkv --join", "the joiner does not even start: " + strings.ReplaceAll(try.want, `\"`, `"`)
		})
	}
}
