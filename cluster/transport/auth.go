package transport

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"net"

	"github.com/raftkv/raftkv/cluster/secret"
)

// Auth decides which peers a node accepts; see ../secret/DESIGN.md. The zero value accepts every peer.
type Auth struct {
	// Access returns the node's credentials and policy. It is called for each handshake, and must neither block
	// nor call the Transport.
	Access func() *secret.Access
	// Tokens returns the hashes of the valid join tokens. It may block until ctx is done.
	Tokens func(ctx context.Context) []secret.Hash
	// TokenKind is the only call that a join token opens.
	TokenKind Kind
	// OnUnprovedClaim is like Config.OnClaimed for a peer that has not proved enough to be believed.
	OnUnprovedClaim func(remote net.Addr)
}

// The bits of hello.wants.
const (
	wantProof      = 1 << iota // the client asks for a challenge
	wantEncryption             // and for TLS from then on
)

// codeChallenge takes the place of the Refusal in a reply that asks for proofs. The final reply follows them.
const codeChallenge Refusal = 255

// The bits of helloReply.features in a challenge.
const (
	challengeEncrypts = 1 << iota // TLS starts after the challenge, unless it is in use already
	challengeEmpty                // the server has no data, and so may know its cluster only by a password
)

// credentials is the outcome of authenticating a connection.
type credentials struct {
	binding secret.Binding
	first   secret.Proof // the proof in the handshake
}

type proofKey struct{}

// ProofOf returns what the caller has proved, given the context of a Handler.
func ProofOf(ctx context.Context) secret.Proof {
	if l, ok := ctx.Value(proofKey{}).(*link); ok {
		return l.proof()
	}
	return secret.Proof{}
}

// Admits reports whether this node would accept an introduction from a peer that has given the proof p.
func (t *Transport) Admits(ctx context.Context, p secret.Proof) bool {
	a := t.access()
	return !a.Closed() || a.Accepts(p, t.tokens(ctx))
}

func (t *Transport) access() *secret.Access {
	if t.cfg.Auth.Access == nil {
		return &secret.Access{Open: true}
	}
	return t.cfg.Auth.Access()
}

func (t *Transport) tokens(ctx context.Context) func() []secret.Hash {
	return func() []secret.Hash {
		if t.cfg.Auth.Tokens == nil {
			return nil
		}
		return t.cfg.Auth.Tokens(ctx)
	}
}

// needsSecret reports whether only the nodes of one cluster use s. The other streams also serve nodes and groups that
// are joining it.
func (s stream) needsSecret() bool { return s != streamIntro && s != streamGroup }

// opens reports whether a client that has given a valid proof of the given kind may use a stream.
func opens(a *secret.Access, s stream, kind secret.Kind) bool {
	switch {
	case kind == secret.ClusterSecret:
		return true
	case s.needsSecret():
		return !a.Required
	case kind == secret.Token && s == streamGroup:
		return !a.Closed()
	}
	return kind != secret.Nothing || !a.Closed()
}

// checkServer returns the reason why a client must not use c, whose server has confirmed the proof p, or 0.
func checkServer(c net.Conn, a *secret.Access, r dialRequest, p secret.Proof) Refusal {
	switch {
	case r.options.Private && !isEncrypted(c):
		return RefusedPlaintext
	case p.Kind == secret.ClusterSecret:
		return 0
	case a.Required && (r.stream.needsSecret() || r.pooled):
		return RefusedSecret
	case a.Closed() && !r.options.Outsider && (!a.Empty || p.Kind == secret.Nothing):
		return RefusedUnproved
	}
	return 0
}

// wants returns the value of hello.wants.
func wants(a *secret.Access, s stream, o secret.DialOptions) uint8 {
	switch {
	case o.Private || a.Encrypts():
		return wantProof | wantEncryption
	case a.Closed(), s != streamIntro && len(a.Secrets) > 0:
		return wantProof
	}
	return 0
}

// greet sends the hello, answers the server's challenge if there is one, and reads the reply. It returns the connection
// to use from now on.
func (t *Transport) greet(c net.Conn, a *secret.Access, o secret.DialOptions, hello []byte) (_ net.Conn, reply helloReply, cr credentials, err error) {
	transcript := bytes.NewBuffer(hello)
	if _, err = c.Write(hello); err == nil {
		reply, err = readHelloReply(io.TeeReader(c, transcript))
	}
	if err != nil {
		return c, reply, cr, err
	}
	if reply.refusal != codeChallenge {
		cr.binding, err = bind(nil, hello)
		return c, reply, cr, err
	}
	if reply.features&challengeEncrypts != 0 {
		c, err = t.tls.encrypt(c, true)
	}
	if err == nil {
		cr.binding, err = bind(c, transcript.Bytes())
	}
	if err != nil {
		return c, reply, cr, err
	}
	// Whoever receives the proof of a password can test guesses offline, so members offer none to each other.
	outside := a.Empty || o.Outsider || reply.features&challengeEmpty != 0
	offers := a.Offers(outside && isEncrypted(c), o.Token)
	if _, err = c.Write(cr.binding.AppendClaims(nil, offers)); err == nil {
		reply, err = readHelloReply(c)
	}
	cr.first = cr.binding.Confirmed(offers, []byte(reply.auth))
	return c, reply, cr, err
}

// authenticate challenges a client, unless neither side needs a proof. encoded is h as it was received. It returns the
// connection to use from now on.
func (t *Transport) authenticate(c net.Conn, a *secret.Access, h hello, encoded []byte) (_ net.Conn, cr credentials, err error) {
	needed := a.Closed() || a.Required && h.stream.needsSecret()
	if h.nonce == "" || h.wants == 0 && !needed {
		cr.binding, err = bind(nil, encoded)
		return c, cr, err
	}
	challenge := helloReply{version: protocolVersion, refusal: codeChallenge, auth: newNonce()}
	if a.Encrypts() || h.wants&wantEncryption != 0 {
		challenge.features |= challengeEncrypts
	}
	if a.Empty {
		challenge.features |= challengeEmpty
	}
	msg, _ := challenge.append(nil) // fails only if a string is too long
	if _, err = c.Write(msg); err == nil && challenge.features&challengeEncrypts != 0 {
		c, err = t.tls.encrypt(c, false)
	}
	if err == nil {
		cr.binding, err = bind(c, append(encoded, msg...))
	}
	if err != nil {
		return c, cr, err
	}
	claims, err := secret.ReadClaims(c)
	if err != nil {
		return c, cr, err
	}
	ctx, cancel := context.WithTimeout(t.ctx, t.limits.handshake/2) // leaves time for the reply
	defer cancel()
	cr.first = cr.binding.Verify(claims, a, t.tokens(ctx))
	return c, cr, nil
}

// bind derives the Binding of a connection from its handshake messages and, if c uses TLS, from its session (RFC 9266).
func bind(c net.Conn, transcript []byte) (secret.Binding, error) {
	sum := sha256.New()
	sum.Write(transcript)
	if s, ok := c.(secureConn); ok {
		state := s.ConnectionState()
		material, err := state.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, sha256.Size)
		if err != nil {
			return secret.Binding{}, err
		}
		sum.Write(material)
	}
	return secret.Binding(sum.Sum(nil)), nil
}

// refuseUnproved refuses a client that has proved nothing to a closed node. It reveals nothing about the node, except
// for whether it has data.
func (t *Transport) refuseUnproved(c net.Conn, a *secret.Access, h hello) {
	reply := helloReply{version: protocolVersion, refusal: RefusedLogin}
	switch {
	case h.version != protocolVersion:
		reply.refusal = RefusedVersion
	case h.instance == t.instance: // the node has dialed itself
		reply.instance = t.instance
	case a.Empty:
		reply.refusal = RefusedLoginEmpty
	case h.stream.needsSecret():
		reply.refusal = RefusedSecret
	case a.Open:
		reply.refusal = RefusedUnsure
	}
	if self := t.Identity(); self.Cluster == "" && h.stream.forMembers() && h.receiver == self.ID && t.cfg.Auth.OnUnprovedClaim != nil {
		t.cfg.Auth.OnUnprovedClaim(c.RemoteAddr())
	}
	if reply.refusal != RefusedUnsure && reply.instance == 0 {
		t.tls.warn("refused a peer that has neither the cluster secret nor an administrator's password; see raftkv help security", c)
	}
	msg, _ := reply.append(nil) // fails only if a string is too long
	c.Write(msg)
}

// allows reports whether an inbound call stream may make a call now. A password may have been revoked, or a login may
// have become necessary, since the handshake.
func (t *Transport) allows(l *link) bool {
	p := l.proof()
	if p.Kind == secret.ClusterSecret { // see CloseUnproved
		return true
	}
	a := t.access()
	if p.Kind != secret.Token && !a.Accepts(p, nil) { // the leader checks a token when it spends it
		p.Kind = secret.Nothing
	}
	return opens(a, l.stream, p.Kind)
}

// CloseUnproved closes the connections that the node's present secrets do not justify. Call it after a secret has been
// dropped or has become required.
func (t *Transport) CloseUnproved() {
	a := t.access()
	t.links.closeIf(func(l *link) bool { return isOutdated(a, l) })
}

// isOutdated reports whether l needs a secret that it has not proved, or has proved one that the node no longer has.
func isOutdated(a *secret.Access, l *link) bool {
	if p := l.proof(); p.Kind == secret.ClusterSecret {
		return !a.Accepts(p, nil)
	}
	return a.Required && (l.stream.needsSecret() || l.pooled)
}
