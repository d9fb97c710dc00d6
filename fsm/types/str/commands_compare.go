package str

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"

	"github.com/zeebo/xxh3"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// comparisons is the syntax of the conditions that SET and DELEX share.
const comparisons = "IFEQ ifeq-value | IFNE ifne-value | IFDEQ ifdeq-digest | IFDNE ifdne-digest"

var declDelEx = command.Command{
	Command: spec.Command{
		Name: "DELEX", Syntax: "key [" + comparisons + "]",
		Group: spec.String, Keys: spec.OneKey(spec.RW | spec.Delete | spec.VariableFlags), Flags: spec.Fast,
		CallFlags: delExKeyFlags,
		Since:     "8.4.0", Cost: "O(N) with N the length of the string",
		Summary: "Deletes a key, optionally only if its string or the string's digest passes a comparison.",
	},
	From:    feature.Redis88,
	Write:   cmdDelEx,
	Effects: command.AsValues,
}

func delExKeyFlags(args [][]byte) spec.KeyFlags {
	if len(args) > 2 && comparisonOf(args[2]) != noComparison {
		return spec.RW | spec.Delete
	}
	return spec.RM | spec.Delete
}

func cmdDelEx(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	switch len(args) {
	case 2:
		command.WriteBool(w, command.Remove(t, args[1]))
		return nil
	case 4:
	default:
		return resp.WrongArity("delex")
	}
	text, found, err := t.String(args[1])
	c := comparison{comparisonOf(args[2]), args[3]}
	switch {
	case err != nil:
		return errDelExType
	case !found: // like Redis, check the condition only if the key exists
		w.Int(0)
		return nil
	case c.kind == noComparison:
		return errDelExCondition
	}
	holds, err := c.holds(&t.View, text)
	if err != nil {
		return err
	}
	command.WriteBool(w, holds && command.Remove(t, args[1]))
	return nil
}

var declDelIfEq = command.Command{
	Command: spec.Command{
		Name: "DELIFEQ", Syntax: "key value",
		Group: spec.String, Keys: spec.OneKey(spec.RM | spec.Delete), Flags: spec.Fast,
		Since: "9.0.0", Cost: "O(N) with N the length of the value",
		Summary: "Deletes a key if it holds the given string. It is Valkey's form of DELEX with IFEQ.",
	},
	From:    feature.Redis88,
	Write:   cmdDelIfEq,
	Effects: command.AsValues,
}

func cmdDelIfEq(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	text, found, err := t.String(args[1])
	if err != nil {
		return err
	}
	command.WriteBool(w, found && equalText(text, args[2]) && command.Remove(t, args[1]))
	return nil
}

var declDigest = command.Command{
	Command: spec.Command{
		Name: "DIGEST", Syntax: "key",
		Group: spec.String, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "8.4.0", Cost: "O(N) with N the length of the string",
		Summary: "Returns the XXH3 hash of a string, for the IFDEQ and IFDNE conditions of SET and DELEX.",
	},
	From: feature.Redis88,
	Read: cmdDigest,
}

func cmdDigest(v *keyspace.View, args command.Args, w *resp.Writer) error {
	text, found, err := v.String(args[1])
	switch {
	case err != nil:
		return err
	case found:
		sum := textDigest(v, text)
		w.Bulk(sum[:])
	default:
		w.Null()
	}
	return nil
}

type comparisonKind uint8

const (
	noComparison comparisonKind = iota
	ifEqual
	ifNotEqual
	ifDigestEqual
	ifDigestNotEqual
)

func comparisonOf(option []byte) comparisonKind {
	switch {
	case command.Is(option, "IFEQ"):
		return ifEqual
	case command.Is(option, "IFNE"):
		return ifNotEqual
	case command.Is(option, "IFDEQ"):
		return ifDigestEqual
	case command.Is(option, "IFDNE"):
		return ifDigestNotEqual
	}
	return noComparison
}

// comparison is a condition on a stored string.
type comparison struct {
	kind    comparisonKind
	operand []byte // a value or a digest
}

// read parses a condition with its operand. It returns false for any other word, or if a different
// condition came earlier.
func (c *comparison) read(word, operand []byte) bool {
	kind := comparisonOf(word)
	if kind == noComparison || c.kind != noComparison && c.kind != kind {
		return false
	}
	*c = comparison{kind, operand}
	return true
}

func (c comparison) negated() bool { return c.kind == ifNotEqual || c.kind == ifDigestNotEqual }

// holds reports whether text satisfies the condition.
func (c comparison) holds(v *keyspace.View, text keyspace.Text) (bool, error) {
	if c.kind == ifEqual || c.kind == ifNotEqual {
		return equalText(text, c.operand) != c.negated(), nil
	}
	if len(c.operand) != textDigestLen {
		return false, errDigestLength
	}
	sum := textDigest(v, text)
	return bytes.EqualFold(sum[:], c.operand) != c.negated(), nil
}

// holdsAt is like holds, for the string at key. A missing key differs from every value.
func (c comparison) holdsAt(t *keyspace.Txn, key []byte) (bool, error) {
	text, found, err := t.String(key)
	if !found || err != nil {
		return c.negated(), err
	}
	return c.holds(&t.View, text)
}

// equalText reports whether text equals value. The price of the argument covers the work.
func equalText(text keyspace.Text, value []byte) bool {
	if text.Len() != len(value) {
		return false
	}
	for at := 0; at < len(value); {
		chunk := text.Chunk(at)
		if !bytes.HasPrefix(value[at:], chunk) {
			return false
		}
		at += len(chunk)
	}
	return true
}

const (
	textDigestLen = 16
	digestBytes   = 256 // bytes hashed per step
)

// textDigest returns the 64-bit XXH3 hash of text in hexadecimal.
func textDigest(v *keyspace.View, text keyspace.Text) (digits [textDigestLen]byte) {
	v.Spend(text.Len() / digestBytes)
	var sum uint64
	if first := text.Chunk(0); len(first) == text.Len() {
		sum = xxh3.Hash(first)
	} else {
		h := xxh3.New()
		text.Each(func(chunk []byte) { _, _ = h.Write(chunk) }) // never fails
		sum = h.Sum64()
	}
	var raw [8]byte
	binary.BigEndian.PutUint64(raw[:], sum)
	hex.Encode(digits[:], raw[:])
	return digits
}
