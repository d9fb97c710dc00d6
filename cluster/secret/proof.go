package secret

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"io"
	"slices"
)

// Limits on what a client offers in one handshake.
const (
	// MaxPassword is the size in bytes of the longest password that a node can prove.
	MaxPassword = 4096
	// maxOfKind limits the passwords, and the hashes.
	maxOfKind = 16
	maxOffers = MaxSecrets + 2*maxOfKind + 2
)

// A Binding identifies one connection. Both sides derive it from their handshake messages, which hold fresh nonces,
// and from the TLS session if there is one. A proof is valid for only one Binding.
type Binding [sha256.Size]byte

// The labels keep the values that derive from one key and one Binding independent of each other.
const (
	labelClient = "raftkv client proof"
	labelServer = "raftkv server proof"
	labelMask   = "raftkv mask"
)

func (b Binding) mac(key Hash, label string) Hash {
	m := hmac.New(sha256.New, key[:])
	m.Write([]byte(label))
	m.Write(b[:])
	return Hash(m.Sum(nil))
}

// mask encrypts or decrypts a password for a peer that knows its hash, like the client's proof in SCRAM (RFC 5802).
// The text must not exceed MaxPassword.
func (b Binding) mask(hash Hash, text []byte) []byte {
	stream, err := hkdf.Key(sha256.New, hash[:], b[:], labelMask, len(text))
	if err != nil {
		panic(err) // only for sizes above MaxPassword
	}
	subtle.XORBytes(stream, stream, text)
	return stream
}

// An Offer is a proof that a client can give.
type Offer struct {
	Proof
	text string // the password or token, for those kinds
}

// Offers returns what a node can prove, strongest first. It includes passwords, tokens and hashes only if all is set.
// The server's token is one that the server has presented earlier, or "".
func (a *Access) Offers(all bool, serverToken string) (offers []Offer) {
	for _, s := range slices.Backward(a.Secrets) {
		offers = append(offers, Offer{Proof: Proof{ClusterSecret, Hash(s.Key)}})
	}
	if !all {
		return offers
	}
	add := func(kind Kind, texts ...string) {
		for _, text := range texts[:min(len(texts), maxOfKind)] {
			if text != "" && len(text) <= MaxPassword {
				offers = append(offers, Offer{Proof{kind, sha256.Sum256([]byte(text))}, text})
			}
		}
	}
	admins := a.admins()
	isUnprivileged := func(text string) bool { return !slices.Contains(admins, sha256.Sum256([]byte(text))) }
	add(Password, append([]string{a.JoinPassword}, slices.DeleteFunc(slices.Clone(a.Passwords), isUnprivileged)...)...)
	if a.Empty { // a member has spent its token
		add(Token, a.Token)
	}
	for _, hash := range admins[:min(len(admins), maxOfKind)] {
		offers = append(offers, Offer{Proof: Proof{KnowsHash, hash}})
	}
	if serverToken != "" {
		offers = append(offers, Offer{Proof: Proof{KnowsHash, sha256.Sum256([]byte(serverToken))}})
	}
	return offers
}

// AppendClaims appends the client's message that proves offers.
func (b Binding) AppendClaims(msg []byte, offers []Offer) []byte {
	msg = append(msg, byte(len(offers)))
	for _, o := range offers {
		tag := b.mac(o.Key, labelClient)
		msg = append(append(msg, byte(o.Kind)), tag[:]...)
		msg = binary.LittleEndian.AppendUint16(msg, uint16(len(o.text)))
		msg = append(msg, b.mask(o.Key, []byte(o.text))...)
	}
	return msg
}

// Confirmation returns the server's proof that it knows the key of p.
func (b Binding) Confirmation(p Proof) []byte {
	if p.Kind == Nothing {
		return nil
	}
	tag := b.mac(p.Key, labelServer)
	return tag[:]
}

// Confirmed returns the offer that the server's confirmation proves, or the zero Proof.
func (b Binding) Confirmed(offers []Offer, confirmation []byte) Proof {
	for _, o := range offers {
		if hmac.Equal(b.Confirmation(o.Proof), confirmation) {
			return o.Proof
		}
	}
	return Proof{}
}

// A Claim is an Offer as the server receives it.
type Claim struct {
	kind   Kind
	tag    Hash
	masked []byte
}

// ErrMalformed means that a client's claims exceed the limits.
var ErrMalformed = errors.New("malformed proof")

// ReadClaims reads the message of AppendClaims.
func ReadClaims(r io.Reader) ([]Claim, error) {
	var count [1]byte
	if _, err := io.ReadFull(r, count[:]); err != nil {
		return nil, err
	}
	if count[0] > maxOffers {
		return nil, ErrMalformed
	}
	claims := make([]Claim, count[0])
	for i := range claims {
		var head [1 + sha256.Size + 2]byte
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return nil, err
		}
		size := binary.LittleEndian.Uint16(head[1+sha256.Size:])
		if size > MaxPassword {
			return nil, ErrMalformed
		}
		claims[i] = Claim{Kind(head[0]), Hash(head[1:]), make([]byte, size)}
		if _, err := io.ReadFull(r, claims[i].masked); err != nil {
			return nil, err
		}
	}
	return claims, nil
}

// Verify returns the strongest proof among claims that a node accepts, or the zero Proof. It calls tokens for the
// hashes of the valid join tokens only if it needs them.
func (b Binding) Verify(claims []Claim, a *Access, tokens func() []Hash) Proof {
	for _, kind := range []Kind{ClusterSecret, Password, Token, KnowsHash} {
		if !slices.ContainsFunc(claims, func(c Claim) bool { return c.kind == kind }) {
			continue
		}
		for _, key := range a.accepted(kind, tokens) {
			tag := b.mac(key, labelClient)
			proves := func(c Claim) bool {
				return c.kind == kind && hmac.Equal(c.tag[:], tag[:]) && (kind == ClusterSecret || kind == KnowsHash || sha256.Sum256(b.mask(key, c.masked)) == key)
			}
			if slices.ContainsFunc(claims, proves) {
				return Proof{kind, key}
			}
		}
	}
	return Proof{}
}

// Accepts reports whether p is still valid. The function tokens is as in Verify.
func (a *Access) Accepts(p Proof, tokens func() []Hash) bool {
	return slices.Contains(a.accepted(p.Kind, tokens), p.Key)
}

// accepted returns the keys that the node accepts for a kind of proof.
func (a *Access) accepted(kind Kind, tokens func() []Hash) (keys []Hash) {
	switch {
	case kind == ClusterSecret:
		for _, s := range slices.Backward(a.Secrets) {
			keys = append(keys, Hash(s.Key))
		}
	case kind == Password:
		keys = a.admins()
	case kind == Token:
		keys = tokens()
	case kind == KnowsHash && a.Empty:
		keys = slices.Clone(a.admins())
		for _, text := range []string{a.JoinPassword, a.Token} {
			if text != "" {
				keys = append(keys, sha256.Sum256([]byte(text)))
			}
		}
	}
	return keys
}
