package indexes

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

var errUnknownInfo = errors.New("its FT.INFO is not in the format of Redis 7.4 or later")

// FromInfo returns the definition that the RESP2 replies of FT.INFO and FT.SYNDUMP describe. They lack the aliases,
// PHONETIC, TEMPORARY and, in most versions, the EF_RUNTIME and EPSILON of a vector field.
func FromInfo(name string, info, synonyms resp.Value) (Index, error) {
	b := builder{name: name}
	rule, _ := info.Lookup("index_definition")
	attributes, _ := info.Lookup("attributes")
	if len(rule.Elems) == 0 || len(attributes.Elems) == 0 {
		return Index{}, errUnknownInfo
	}
	for pair := range slices.Chunk(rule.Elems, 2) {
		key, value := strings.ToUpper(strings.TrimPrefix(pair[0].Text(), "default_")), pair[len(pair)-1]
		switch key {
		case "KEY_TYPE":
			b.option("ON", value.Text())
		case "PREFIXES":
			b.list("PREFIX", texts(value))
		case "FILTER", "LANGUAGE", "LANGUAGE_FIELD", "SCORE", "SCORE_FIELD", "PAYLOAD_FIELD":
			b.option(key, value.Text())
		}
	}
	if _, shown := rule.Lookup("default_score"); !shown {
		b.option("SCORE", "0")
	}
	options, _ := info.Lookup("index_options")
	b.option(texts(options)...)
	if stopWords, custom := info.Lookup("stopwords_list"); custom {
		b.list("STOPWORDS", texts(stopWords))
	}
	for _, a := range attributes.Elems {
		field, err := fieldOf(texts(a))
		if err != nil {
			return Index{}, err
		}
		b.fields = append(b.fields, field)
	}
	for pair := range slices.Chunk(synonyms.Elems, 2) {
		for _, group := range texts(pair[len(pair)-1]) {
			b.synonym(pair[0].Text(), group)
		}
	}
	return b.index(), nil
}

func texts(list resp.Value) (words []string) {
	for _, v := range list.Elems {
		if v.Kind == resp.KindInt {
			words = append(words, strconv.FormatInt(v.Int, 10))
		} else {
			words = append(words, v.Text())
		}
	}
	return words
}

// fieldOf converts an attribute, which has three pairs, then those of its type, and then its flags.
func fieldOf(a []string) ([]string, error) {
	if len(a) < 6 || a[0] != "identifier" || a[2] != "attribute" || a[4] != "type" {
		return nil, errUnknownInfo
	}
	words, rest := []string{a[1], "AS", a[3], a[5]}, a[6:]
	if len(rest) >= 2 && (rest[0] == "WEIGHT" || rest[0] == "SEPARATOR") {
		if rest[1] != "" {
			words = append(words, rest[:2]...)
		}
		rest = rest[2:]
	}
	if len(rest) >= 2 && rest[0] == "coord_system" {
		rest = rest[1:]
	}
	if a[5] == "VECTOR" {
		if len(rest) < 2 || rest[0] != "algorithm" {
			return nil, errUnknownInfo
		}
		algorithm := rest[1]
		var parameters []string
		for rest = rest[2:]; len(rest) >= 2 && rest[0] != "INDEXMISSING"; rest = rest[2:] {
			parameters = append(parameters, vectorParameter(rest[0], rest[1])...)
		}
		words = append(append(words, algorithm, strconv.Itoa(len(parameters))), parameters...)
	}
	storage := func(flag string) bool { return flag == "SORTABLE" || flag == "UNF" || flag == "NOINDEX" } // these must come last
	words = append(words, slices.DeleteFunc(slices.Clone(rest), storage)...)
	return append(words, slices.DeleteFunc(rest, func(flag string) bool { return !storage(flag) })...), nil
}

// vectorParameter converts one pair of a vector field.
func vectorParameter(name, value string) []string {
	switch {
	case name == "compression" && value == "NO_COMPRESSION":
		return nil
	case name == "compression" && value == "GlobalSQ8": // what any choice becomes without Intel's code
		value = "LVQ8"
	case name == "reduced_dim":
		name = "REDUCE"
	}
	return []string{strings.ToUpper(strings.TrimPrefix(name, "data_")), value}
}
