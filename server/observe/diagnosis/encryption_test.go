package diagnosis

import (
	"strings"
	"testing"
)

func TestPartlyEncrypted(t *testing.T) {
	for _, tt := range []struct {
		a, b  string // keys
		other GroupHealth
		want  string
	}{
		{"", "", GroupHealth{Plaintext: []string{"c"}}, ""},
		{"k1", "k2", GroupHealth{Encrypts: true}, ""},
		{"k1", "k1", GroupHealth{}, ""},
		{"k1", "", GroupHealth{}, "on b is not"},
		{"", "", GroupHealth{Encrypts: true}, "on a and b is not"},
		{"k1", "k1", GroupHealth{Plaintext: []string{"c"}}, "on c of group g2 is not"},
	} {
		var r Report
		r.Members = []Member{{ID: "a", Node: &Node{EncryptionKey: tt.a}}, {ID: "b", Node: &Node{EncryptionKey: tt.b}}, {ID: "down"}}
		r.Groups = []Group{{Name: "g2", Health: tt.other}}
		r.checkEncryption()
		if got := r.String(); strings.Contains(got, "WARNING [partly-encrypted]") != (tt.want != "") || !strings.Contains(got, tt.want) {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
