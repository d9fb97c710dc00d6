package system

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/entry"
)

// Token is an unused join token. Only its hash is stored; tokens are long and random, so the hash
// reveals nothing.
type Token struct {
	Hash    string // SHA-256 of the token, in hexadecimal
	Expires int64  // Unix milliseconds
}

// ID returns the short name that identifies t in listings.
func (t Token) ID() string { return t.Hash[:8] }

// HashToken returns the Hash of a token.
func HashToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// tokens holds a cluster's join tokens.
type tokens struct {
	required bool
	unused   []Token // ordered by hash
}

// maxTokens caps the number of unused tokens.
const maxTokens = 1024

const (
	cmdTokenAdd    = "TOKEN-ADD"
	cmdTokensOff   = "TOKENS-OFF"
	cmdMemberAdmit = "MEMBER-ADMIT"
)

// TokenAdd returns a command that adds a join token, makes tokens mandatory for join requests, and
// drops the tokens that have expired by now (Unix milliseconds).
func TokenAdd(t Token, now int64) entry.Command {
	return command(cmdTokenAdd, t.Hash, strconv.FormatInt(t.Expires, 10), strconv.FormatInt(now, 10))
}

// IsTokenAdd reports whether args is a TokenAdd command.
func IsTokenAdd(args [][]byte) bool { return len(args) == 4 && string(args[0]) == cmdTokenAdd }

// TokensOff returns a command that drops all join tokens and stops requiring them.
func TokensOff() entry.Command { return command(cmdTokensOff) }

// MemberAdmit is MemberSet for a join request, and consumes the token with the given hash. If
// tokens are required, it fails when the token is unknown or has expired by now (Unix
// milliseconds). A retry by the same node needs no token.
func MemberAdmit(m Member, hash string, now int64) entry.Command {
	return command(cmdMemberAdmit, m.ID, m.Raft, m.RESP, m.HTTP, strconv.FormatBool(m.Learner), m.Dir, hash, strconv.FormatInt(now, 10))
}

var (
	// ErrNeedsToken means that a join request had no token.
	ErrNeedsToken = errors.New("a join token is needed here: make one on a member with RAFT.TOKEN CREATE and start the node with it (RAFTKV_JOIN_TOKEN, or --join-token)")
	// ErrTokenUnknown means that the token does not exist or was already used.
	ErrTokenUnknown = errors.New("the join token is unknown here, or was used already: each lets one node in; make another with RAFT.TOKEN CREATE on a member")
	// ErrTokenExpired means that the token has expired.
	ErrTokenExpired = errors.New("the join token has expired: make another with RAFT.TOKEN CREATE on a member")
)

// Tokens returns the unused join tokens, ordered by hash, and whether joining needs one.
// The caller must not change the slice.
func (s *State) Tokens() (open []Token, required bool) {
	if s == nil || s.joinTokens == nil {
		return nil, false
	}
	return s.joinTokens.unused, s.joinTokens.required
}

// WithTokens validates the tokens of a snapshot and returns a copy of s with them.
func (s *State) WithTokens(open []Token, required bool) (*State, error) {
	if len(open) > maxTokens {
		return s, fmt.Errorf("too many join tokens: %d (limit %d)", len(open), maxTokens)
	}
	open = slices.Clone(open)
	slices.SortFunc(open, func(a, b Token) int { return strings.Compare(a.Hash, b.Hash) })
	for i, t := range open {
		if !validHash(t.Hash) || i > 0 && t.Hash == open[i-1].Hash {
			return s, errors.New("invalid or duplicate join token hash")
		}
	}
	return s.withTokens(&tokens{required: required, unused: open}), nil
}

func (s *State) withTokens(t *tokens) *State {
	next := s.clone()
	next.joinTokens = t
	return next
}

func validHash(hash string) bool {
	_, err := hex.DecodeString(hash)
	return err == nil && len(hash) == 2*sha256.Size && hash == strings.ToLower(hash)
}

// CheckToken returns an error if a node may not join with the token whose hash is given. hash is ""
// for no token.
func (s *State) CheckToken(hash string, now int64) error {
	open, required := s.Tokens()
	if !required {
		return nil
	}
	if hash == "" {
		return ErrNeedsToken
	}
	found := -1
	for i, t := range open { // no early exit, to keep the timing constant
		if subtle.ConstantTimeCompare([]byte(t.Hash), []byte(hash)) == 1 {
			found = i
		}
	}
	switch {
	case found < 0:
		return ErrTokenUnknown
	case open[found].Expires <= now:
		return ErrTokenExpired
	}
	return nil
}

// applyToken applies a join-token command. known is false for any other command.
func (s *State) applyToken(name string, words []string) (next *State, known bool, err error) {
	number := func(i int) int64 {
		n, parseErr := strconv.ParseInt(words[i], 10, 64)
		if parseErr != nil {
			err = fmt.Errorf("%s with a bad time %s", name, strconv.Quote(words[i]))
		}
		return n
	}
	next = s
	switch {
	case name == cmdTokenAdd && len(words) == 3:
		expires, now := number(1), number(2)
		if err == nil {
			next, err = s.addToken(Token{words[0], expires}, now)
		}
	case name == cmdTokensOff && len(words) == 0:
		next = s.withTokens(nil)
	case name == cmdMemberAdmit && len(words) == 8 && isBool(words[4]):
		now := number(7)
		if err == nil {
			next, err = s.admit(memberOf(words), words[6], now)
		}
	default:
		return s, false, nil
	}
	return next, true, err
}

func (s *State) addToken(t Token, now int64) (*State, error) {
	if !validHash(t.Hash) {
		return s, errors.New("invalid hash of a join token")
	}
	open, _ := s.Tokens()
	open = slices.DeleteFunc(slices.Clone(open), func(o Token) bool { return o.Expires <= now })
	if len(open) >= maxTokens {
		return s, fmt.Errorf("%d join tokens wait to be used, and that is the most: wait until they expire, or drop all with RAFT.TOKEN OFF", maxTokens)
	}
	return s.WithTokens(append(open, t), true)
}

// admit adds a member and consumes its token.
func (s *State) admit(m Member, hash string, now int64) (*State, error) {
	known, ok := s.Member(m.ID)
	isRetry := ok && known.Dir == m.Dir
	if !isRetry {
		if err := s.CheckToken(hash, now); err != nil {
			return s, err
		}
	}
	next, err := s.setMember(m)
	if err != nil || isRetry {
		return next, err
	}
	open, required := s.Tokens()
	at := slices.IndexFunc(open, func(t Token) bool { return t.Hash == hash })
	if at < 0 {
		return next, nil
	}
	return next.withTokens(&tokens{required: required, unused: slices.Delete(slices.Clone(open), at, at+1)}), nil
}
