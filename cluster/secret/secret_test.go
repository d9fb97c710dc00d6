package secret

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// Rotations by several leaders overlap, stop halfway and deliver their requests late or twice. Any two nodes must
// always have a secret in common, and no node takes back a secret that it has retired.
func TestOverlappingRotationsKeepACommonSecret(t *testing.T) {
	const nodes, leaders = 3, 4
	type request struct {
		node   int
		update Update
	}
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		sets := slices.Repeat([]Set{Initial()}, nodes)
		var rotations [leaders][]request // each in the order in which its leader sends it
		for i := range rotations {
			s := Secret{2 + r.Uint64N(2), bytes.Repeat([]byte{byte(i)}, keySize)}
			for _, step := range []Step{Add, Renew, Retire} {
				for _, node := range r.Perm(nodes) {
					rotations[i] = append(rotations[i], request{node, Update{step, []Secret{s}}})
				}
			}
		}
		var sent []request
		for range 60 {
			next := &rotations[r.IntN(leaders)]
			var q request
			switch {
			case len(*next) > 0 && (len(sent) == 0 || r.IntN(4) > 0):
				q, *next = (*next)[0], (*next)[1:]
				sent = append(sent, q)
			default:
				q = sent[r.IntN(len(sent))]
			}
			before := sets[q.node]
			after, err := before.With(q.update)
			if sets[q.node] = after; err != nil || len(after.Secrets) == 0 || Compare(after.Secrets[0], before.Secrets[0]) < 0 {
				t.Fatalf("seed %d: %v with %v gave %v, %v", seed, before, q.update, after, err)
			}
			for _, other := range sets {
				if !slices.ContainsFunc(after.Secrets, func(s Secret) bool { _, ok := slices.BinarySearchFunc(other.Secrets, s, Compare); return ok }) {
					t.Fatalf("seed %d: %v and %v have no secret in common", seed, after, other)
				}
			}
		}
	}
}

func TestWithRejectsMalformedUpdates(t *testing.T) {
	a, b := New(1), New(2)
	for name, u := range map[string]Update{
		"no secret":    {Retire, nil},
		"short key":    {Add, []Secret{{1, []byte("short")}}},
		"unsorted":     {Replace, []Secret{b, a}},
		"unknown step": {"forget", []Secret{a}},
	} {
		if _, err := Initial().With(u); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

func hashes(passwords ...string) func() []Hash {
	return func() (all []Hash) {
		for _, p := range passwords {
			all = append(all, sha256.Sum256([]byte(p)))
		}
		return all
	}
}

func TestProofs(t *testing.T) {
	old, current := New(1), New(2)
	long := strings.Repeat("p", MaxPassword)
	member := Access{Secrets: []Secret{current}, Admins: hashes("admin", long)}
	empty := Access{Empty: true, Admins: hashes("admin"), JoinPassword: "other admin", Token: "my token"}
	for _, tt := range []struct {
		name           string
		client, server Access
		serverToken    string
		want           Kind
	}{
		{"the secret", Access{Secrets: []Secret{old, current}}, member, "", ClusterSecret},
		{"a retired secret", Access{Secrets: []Secret{old}}, member, "", Nothing},
		{"an administrator's password", Access{Admins: hashes("admin"), Passwords: []string{"app", "admin"}}, member, "", Password},
		{"the longest password", Access{JoinPassword: long}, member, "", Password},
		{"a password that is too long", Access{JoinPassword: long + "p"}, Access{Admins: hashes(long + "p")}, "", Nothing},
		{"another password", Access{JoinPassword: "app"}, member, "", Nothing},
		{"a token", Access{Empty: true, Token: "token"}, member, "", Token},
		{"a member's token", Access{Token: "token"}, member, "", Nothing},
		{"another token", Access{Empty: true, Token: "spent"}, member, "", Nothing},
		{"a hash, to a member", Access{Admins: hashes("admin")}, member, "", Nothing},
		{"a hash, to an empty node", member, empty, "", KnowsHash},
		{"the hash of the join password", Access{Admins: hashes("other admin")}, empty, "", KnowsHash},
		{"the hash of the node's token", Access{}, empty, "my token", KnowsHash},
		{"another hash", Access{Admins: hashes("guess")}, empty, "", Nothing},
	} {
		t.Run(tt.name, func(t *testing.T) {
			binding, offers := Binding{1}, tt.client.Offers(true, tt.serverToken)
			msg := binding.AppendClaims(nil, offers)
			for _, o := range offers {
				if bytes.Contains(msg, o.Key[:]) || o.text != "" && bytes.Contains(msg, []byte(o.text)) {
					t.Errorf("the claims contain a credential of kind %d", o.Kind)
				}
			}
			claims, err := ReadClaims(bytes.NewReader(msg))
			if err != nil {
				t.Fatal(err)
			}
			got := binding.Verify(claims, &tt.server, hashes("token"))
			if got.Kind != tt.want {
				t.Errorf("the server accepts kind %d, want %d", got.Kind, tt.want)
			}
			if confirmed := binding.Confirmed(offers, binding.Confirmation(got)); confirmed != got {
				t.Errorf("the client sees %v confirmed, want %v", confirmed, got)
			}
			if replayed := (Binding{2}).Verify(claims, &tt.server, hashes("token")); replayed.Kind != Nothing {
				t.Errorf("another connection accepts the claims as kind %d", replayed.Kind)
			}
			for _, c := range claims {
				if reflected := binding.Confirmed(offers, c.tag[:]); reflected.Kind != Nothing {
					t.Errorf("the client takes its own claim of kind %d for a confirmation", c.kind)
				}
			}
		})
	}
}

// A former member's disk has the hashes, so a claim to know a password must show the password itself.
func TestHashIsNoPassword(t *testing.T) {
	server, binding := Access{Admins: hashes("admin")}, Binding{1}
	for _, kind := range []Kind{ClusterSecret, Password, Token, KnowsHash} {
		for _, text := range []string{"", "guess"} {
			msg := binding.AppendClaims(nil, []Offer{{Proof{kind, hashes("admin")()[0]}, text}})
			claims, err := ReadClaims(bytes.NewReader(msg))
			if got := binding.Verify(claims, &server, hashes("admin")); err != nil || got.Kind != Nothing {
				t.Errorf("kind %d with the text %q: accepted as kind %d, %v", kind, text, got.Kind, err)
			}
		}
	}
}

func FuzzClaims(f *testing.F) {
	f.Add(Binding{}.AppendClaims(nil, (&Access{Set: Initial(), Empty: true, JoinPassword: "guess", Token: "guess"}).Offers(true, "guess")))
	server := Access{Set: Initial(), Empty: true, Admins: hashes("admin")}
	f.Fuzz(func(t *testing.T, msg []byte) {
		claims, _ := ReadClaims(bytes.NewReader(msg))
		if got := (Binding{}).Verify(claims, &server, hashes("token")); got.Kind != Nothing {
			t.Errorf("accepted as kind %d", got.Kind)
		}
	})
}
