package query

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// attributes parses a list of attributes in braces, and applies them to n unless n is nil.
func (p *parser) attributes(n *Node) {
	p.expect('{')
	for p.tok.kind == tokParam {
		name := p.advance().text
		p.expect(':')
		value := p.word()
		if n != nil && !p.apply(n, name, value) {
			p.failf("Invalid value (%s) for `%s`", value, name)
		}
		if p.tok.kind != ';' {
			break
		}
		for p.tok.kind == ';' {
			p.advance()
		}
	}
	p.expect('}')
}

// apply sets one attribute of n, and reports whether the value is valid.
func (p *parser) apply(n *Node, name, value string) bool {
	switch lower := strings.ToLower(name); {
	case value == "":
		return false
	case lower == "weight":
		weight, ok := ParseNumber(value)
		n.Weight = weight
		return ok && weight >= 0 && !math.IsInf(weight, 1)
	case lower == "slop":
		slop, err := strconv.Atoi(value)
		n.ownAttributes().slop = slop
		return err == nil && slop >= NoSlop
	case lower == "inorder":
		inOrder, ok := parseBool(value)
		n.ownAttributes().inOrder = inOrder
		return ok
	case lower == "phonetic":
		phonetic, ok := parseBool(value)
		if slices.ContainsFunc(p.texts, isPhonetic) {
			n.ownAttributes().phonetic = &phonetic
		} else if phonetic {
			p.failf(errNoPhonetics)
		}
		return ok
	case n.Vector != nil && lower == "yield_distance_as":
		if n.Vector.name != "" {
			p.failf("Distance field was specified twice for vector query: %s and %s", n.Vector.name, value)
		}
		n.Vector.name = value
	case n.Vector != nil && isVectorOption(lower):
		p.addOption(n.Vector, name, value)
	case n.Kind == Nearest && lower == "shard_k_ratio": // it only permits an inexact result
		if ratio, ok := ParseNumber(value); !ok || ratio <= 0 || ratio > 1 {
			p.failf("Invalid shard k ratio value: must be greater than 0 and at most 1")
		}
	case n.Vector != nil && lower == "rerank": // Redis has it only for indexes on disk
		p.failVector("Invalid option")
	default:
		p.failf("Invalid attribute %s", name)
	}
	return true
}

func (n *Node) ownAttributes() *attributes {
	if n.attrs == nil {
		n.attrs = &attributes{slop: NoSlop}
	}
	return n.attrs
}

func parseBool(s string) (value, ok bool) {
	value = s == "1" || strings.EqualFold(s, "true")
	return value, value || s == "0" || strings.EqualFold(s, "false")
}
