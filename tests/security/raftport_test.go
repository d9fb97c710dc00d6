//go:build integration

package security

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	clustersecret "github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The parts of the handshake that a peer without credentials can reach; see cluster/transport/DESIGN.md.
const (
	replyHeadLen  = responsePrefixLen + 3
	codeChallenge = 255
)

// anonymousBody is the body of a reply that names no instance, node, cluster, address or directory. It is all that the
// Raft port may give to a peer without credentials, after a code that tells an operator why the node was refused.
var anonymousBody = make([]byte, 8+4)

// tryRaftPort poses as a member, whose name and cluster it knows, on every stream type that a handshake can name. On
// each it sends every kind of call that a frame can name, and forged entries. So it covers new streams and calls.
func tryRaftPort(t *testing.T, w *observer, p port) {
	n := p.node
	f := forgery{w.leader.ID, n.ID, w.status.ClusterID}
	if n == w.leader {
		f.id = w.c.Follower().ID
	}
	var requests []byte
	for kind := range 256 {
		requests = append(binary.LittleEndian.AppendUint32(requests, 2), 1, byte(kind), 0, 0) // size, type, kind
		requests = append(binary.LittleEndian.AppendUint64(requests, uint64(kind+1)), 0, 0, 0, 0, '{', '}')
	}
	guesses := clustersecret.Access{Set: clustersecret.Initial(), Empty: true, JoinPassword: "guess", Token: "guess"}
	claims := clustersecret.Binding{}.AppendClaims(nil, guesses.Offers(true, "guess"))
	for stream := range 256 {
		for _, answersChallenge := range []bool{false, true} {
			c := connect(t, n.Raft)
			c.SetDeadline(time.Now().Add(proc.Timeout))
			c.Write(f.helloFor(byte(stream), answersChallenge))
			code, body := readReply(t, c)
			if code == codeChallenge && bytes.HasPrefix(body, anonymousBody) {
				c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
				c.Write(claims)
				code, body = readReply(t, c)
			}
			if code == 0 || !bytes.Equal(body, anonymousBody) {
				t.Fatalf("%s answers stream %d with code %d and %q", n.ID, stream, code, body)
			}
			c.Write(append(requests, f.entries()...))
			if rest, _ := io.ReadAll(c); len(rest) > 0 {
				t.Fatalf("%s sends %q on stream %d after its refusal", n.ID, rest, stream)
			}
			c.Close()
		}
	}
}

func readReply(t *testing.T, c net.Conn) (code byte, body []byte) {
	t.Helper()
	head := make([]byte, replyHeadLen)
	_, err := io.ReadFull(c, head)
	proc.Must(t, err)
	body = make([]byte, binary.LittleEndian.Uint16(head[responsePrefixLen+1:]))
	_, err = io.ReadFull(c, body)
	proc.Must(t, err)
	return head[responsePrefixLen], body
}
