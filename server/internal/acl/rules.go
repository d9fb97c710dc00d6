package acl

import (
	"encoding/hex"
	"slices"
	"strings"
)

// redisError is the reason a rule is invalid. The texts follow
// redis/src/acl.c:ACLSetUserStringError.
type redisError string

func (f redisError) Error() string { return string(f) }

const (
	errSyntax        redisError = "Syntax error"
	errUnknown       redisError = "Unknown command or category name in ACL"
	errNoSuchPass    redisError = "The password you are trying to remove from the user does not exist"
	errHash          redisError = "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
	errTooManyRules  redisError = "Too many command rules" // not a Redis error
	errNeedsVersion4 redisError = "A rule can name a command that is not here yet once all nodes run a version of raftkv that knows cluster version 4: " +
		"upgrade the nodes that know less in RAFT.STATUS" // not a Redis error
	errFirstArgOfSub redisError = "Allowing first-arg of a subcommand is not supported"
	errAfterAllKeys  redisError = "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. " +
		"Try 'resetkeys' to start with an empty list of patterns"
	errAfterAllChannels redisError = "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. " +
		"Try 'resetchannels' to start with an empty list of channels"
)

// RuleError reports an invalid ACL SETUSER rule. It never contains a password.
type RuleError struct {
	Rule string // the invalid rule, with passwords redacted
	Err  error
}

func (e *RuleError) Error() string {
	return "Error in ACL SETUSER modifier '" + e.Rule + "': " + e.Err.Error()
}

func (e *RuleError) Unwrap() error { return e.Err }

// UnmatchedError reports a selector without a closing parenthesis.
type UnmatchedError struct{ Rule string }

func (e *UnmatchedError) Error() string {
	return "Unmatched parenthesis in acl selector starting at '" + e.Rule + "'."
}

// CheckName returns an error if name is not a valid user name.
func CheckName(name string) error {
	if hasSpace(name) {
		return redisError("Usernames can't contain spaces or null characters")
	}
	return nil
}

// Modify returns a copy of u with the ACL SETUSER rules applied. If any rule is invalid, it returns
// a *RuleError or *UnmatchedError.
func (u *User) Modify(words []string) (*User, error) { return u.ModifyWith(words, Options{}) }

// Options changes how rules are applied. Stored rules mean the same with all options.
type Options struct {
	// Legacy is for clusters below version 4. It produces only rules that every binary in such a
	// cluster can parse.
	Legacy bool
	// AllChannels makes "reset" and new selectors allow all channels, for acl-pubsub-default.
	AllChannels bool
}

// ModifyWith is like Modify, with options.
func (u *User) ModifyWith(words []string, o Options) (*User, error) {
	rules, err := joinSelectors(words)
	if err != nil {
		return nil, err
	}
	next := u.clone()
	for _, rule := range rules {
		if err := next.set(rule, o); err != nil {
			return nil, &RuleError{redact(rule), err}
		}
	}
	next.compile()
	return next, nil
}

// redact hides anything in rule that could be a password, keeping only its prefix character.
func redact(rule string) string {
	rule, _, _ = strings.Cut(rule, "\x00") // Redis prints it as a C string
	if rule != "" && strings.IndexByte("<>#!", rule[0]) >= 0 {
		return rule[:1] + "(redacted)"
	}
	if after, ok := strings.CutPrefix(rule, "("); ok { // only an invalid selector can contain passwords
		words := strings.Split(after, " ")
		for i, w := range words {
			if w != "" && strings.IndexByte("<>#!", w[0]) >= 0 {
				words[i] = w[:1] + "(redacted)"
			}
		}
		rule = "(" + strings.Join(words, " ")
	}
	return rule
}

// joinSelectors merges selectors that were sent as several arguments. See
// redis/src/acl.c:ACLMergeSelectorArguments.
func joinSelectors(words []string) ([]string, error) {
	rules := make([]string, 0, len(words))
	open, firstWord := "", ""
	for _, w := range words {
		switch {
		case firstWord == "" && opensSelector(w):
			open, firstWord = w, w
		case firstWord != "":
			open += " " + w
			if strings.HasSuffix(w, ")") {
				rules, firstWord = append(rules, open), ""
			}
		default:
			rules = append(rules, w)
		}
	}
	if firstWord != "" {
		return nil, &UnmatchedError{redact(firstWord)}
	}
	return rules, nil
}

func opensSelector(word string) bool {
	return strings.HasPrefix(word, "(") && !strings.HasSuffix(word, ")")
}

// DropUnclosed removes each selector that is still open when the next selector begins.
func DropUnclosed(words []string) (kept []string) {
	open := -1 // index in kept
	for _, w := range words {
		switch {
		case opensSelector(w) && open >= 0:
			kept = kept[:open]
		case opensSelector(w):
			open = len(kept)
		case strings.HasSuffix(w, ")"):
			open = -1
		}
		kept = append(kept, w)
	}
	return kept
}

// set applies one rule to u, which must be a private copy. See redis/src/acl.c:ACLSetUser (7.0).
func (u *User) set(rule string, o Options) error {
	if rule == "" {
		return nil
	}
	switch strings.ToLower(rule) {
	case "on":
		u.on = true
	case "off":
		u.on = false
	case "skip-sanitize-payload":
		u.skipSanitize = true
	case "sanitize-payload":
		u.skipSanitize = false
	case "nopass":
		u.noPass, u.passwords = true, nil
	case "resetpass":
		u.noPass, u.passwords = false, nil
	case "clearselectors":
		u.selectors = u.selectors[:1]
	case "reset":
		*u = *u.commands.NewUser(u.Name)
		u.selectors[0].allChannels = o.AllChannels
	default:
		switch {
		case strings.IndexByte("><#!", rule[0]) >= 0:
			return u.setPassword(rule)
		case strings.HasPrefix(rule, "(") && strings.HasSuffix(rule, ")"):
			return u.addSelector(rule[1:len(rule)-1], o)
		}
		return u.selectors[0].set(u.commands, rule, o.Legacy)
	}
	return nil
}

func (u *User) setPassword(rule string) error {
	hash := HashOf([]byte(rule[1:]))
	if rule[0] == '#' || rule[0] == '!' {
		var ok bool
		if hash, ok = parseHash(rule[1:]); !ok {
			return errHash
		}
	}
	at := slices.Index(u.passwords, hash)
	if rule[0] == '<' || rule[0] == '!' {
		if at < 0 {
			return errNoSuchPass
		}
		u.passwords = slices.Delete(u.passwords, at, at+1)
		return nil
	}
	if at < 0 {
		u.passwords = append(u.passwords, hash)
	}
	u.noPass = false
	return nil
}

// parseHash parses a hex hash. Like Redis, it accepts only lower case.
func parseHash(text string) (h Hash, ok bool) {
	if len(text) != hex.EncodedLen(len(h)) || strings.ToLower(text) != text {
		return h, false
	}
	_, err := hex.Decode(h[:], []byte(text))
	return h, err == nil
}

// addSelector adds a selector, given the text between its parentheses. Unbalanced quotes are an
// error, whereas Redis would create an empty selector.
func (u *User) addSelector(inner string, o Options) error {
	words, ok := split(inner)
	if !ok {
		return errSyntax
	}
	s := &selector{allChannels: o.AllChannels, granted: u.commands.grant(false, nil)}
	for _, w := range words {
		if w == "" {
			return errSyntax
		}
		if err := s.set(u.commands, w, o.Legacy); err != nil {
			return err
		}
	}
	u.selectors = append(u.selectors, s)
	return nil
}

// split splits text into optionally quoted words, such as "a\x20\"b" and 'a b'. See
// redis/src/sds.c:sdssplitargs.
func split(text string) (words []string, ok bool) {
	for {
		text = strings.TrimLeft(text, " \t\n\v\f\r\x00")
		if text == "" {
			return words, true
		}
		var word string
		if word, text, ok = splitWord(text); !ok {
			return nil, false
		}
		words = append(words, word)
	}
}

// splitWord returns the first word of text and the remainder.
func splitWord(text string) (word, rest string, ok bool) {
	var b []byte
	quote := byte(0)
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case quote == 0 && strings.IndexByte(" \t\n\r\x00", c) >= 0:
			return string(b), text[i:], true
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote == 0:
			b = append(b, c)
		case c == quote:
			if i+1 < len(text) && !hasSpace(text[i+1:i+2]) {
				return "", "", false // a closing quote must end the word
			}
			return string(b), text[i+1:], true
		case c == '\\' && i+1 < len(text):
			more, n := unescape(text[i+1:], quote)
			b = append(b, more)
			i += n
		default:
			b = append(b, c)
		}
	}
	return string(b), "", quote == 0
}

// unescape decodes the escape sequence that follows a backslash and returns the number of bytes
// consumed. Inside single quotes only \' is special.
func unescape(text string, quote byte) (c byte, n int) {
	if quote == '\'' {
		if text[0] == '\'' {
			return '\'', 1
		}
		return '\\', 0
	}
	if text[0] == 'x' && len(text) >= 3 {
		var one [1]byte
		if _, err := hex.Decode(one[:], []byte(text[1:3])); err == nil {
			return one[0], 3
		}
	}
	if at := strings.IndexByte("nrtba", text[0]); at >= 0 {
		return "\n\r\t\b\a"[at], 1
	}
	return text[0], 1
}

// quote quotes a word for a selector, so that split returns it unchanged.
func quote(word string) string {
	if !strings.ContainsAny(word, "\"'") {
		return word
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(word) + `"`
}
