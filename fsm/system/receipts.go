package system

import (
	"slices"
	"strings"
)

// The home group keeps the join tokens of all groups, but MemberAdmit can spend a token only on its own members.
// In a sharded cluster, a token is therefore spent by adding a receipt: a Token with the same expiry, whose Hash
// is not that of any token. Every cluster version can store it.
//
//	16 zeros | token hash | hash of the node's name | hash of its directory     (16 digits each)
const receiptMark = "0000000000000000"

// A Claim is a node's use of a join token.
type Claim struct {
	Hash string // of the token; "" for none
	Node string // group and node ID
	Dir  string // as in Member; "" before the node is invited
}

// receipt returns the receipt's Hash, or as much of it as is known.
func (c Claim) receipt() string {
	const n = len(receiptMark)
	text := receiptMark + c.Hash[:n] + HashToken(c.Node)[:n]
	if c.Dir != "" {
		text += HashToken(c.Dir)[:n]
	}
	return text
}

func (t Token) isReceiptFor(hash string) bool {
	rest, ok := strings.CutPrefix(t.Hash, receiptMark)
	return ok && strings.HasPrefix(rest, hash[:len(receiptMark)])
}

// Receipt returns the receipt that remains to be added for a claim that has passed CheckToken, or nil. It fails if
// another node has spent the token.
func (c Claim) Receipt(stored []Token) (*Token, error) {
	i := slices.IndexFunc(stored, func(t Token) bool { return t.Hash == c.Hash })
	if i < 0 {
		return nil, ErrTokenUnknown
	}
	receipt := Token{Hash: c.receipt(), Expires: stored[i].Expires}
	switch {
	case slices.ContainsFunc(stored, func(t Token) bool { return t.isReceiptFor(c.Hash) && !strings.HasPrefix(t.Hash, receipt.Hash) }):
		return nil, ErrTokenUnknown
	case c.Dir == "" || slices.Contains(stored, receipt):
		return nil, nil
	}
	return &receipt, nil
}

// Unspent returns the stored tokens that are not receipts and have none.
func Unspent(stored []Token) []Token {
	return slices.DeleteFunc(slices.Clone(stored), func(t Token) bool {
		return strings.HasPrefix(t.Hash, receiptMark) || slices.ContainsFunc(stored, func(r Token) bool { return r.isReceiptFor(t.Hash) })
	})
}
