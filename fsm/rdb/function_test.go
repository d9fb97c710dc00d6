package rdb

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

// functionDumps were recorded from Redis 7.2.11.
var functionDumps = []struct {
	codes []string
	dump  string
}{
	{nil, "\x0b\x004D\xe13\xf2\xe0KS"},
	{[]string{"#!lua name=x\nredis.register_function(\"a\", function() return 1 end)"},
		"\xf5@B#!lua name=x\nredis.register_function(\"a\", function() return 1 end)\x0b\x00\x82\x95\x05[;]\x0et"},
	{[]string{"#!lua name=packed\nredis.register_function(\"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\", function() return 1 end)\nredis.register_function(\"bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb\", function() return 1 end)"},
		"\xf5\xc3@V@\xc3\x1f#!lua name=packed\nredis.register\x0b_function(\"a\xe0\x1f\x00\x02\", \xe0\x005\x0e) return 1 end)\xe0\x11]\x00b\xe0\x15\x00\xe0\x10S\x01d)\x0b\x00OO\x9e'Cz\xb8\xe0"},
}

func TestFunctionDumps(t *testing.T) {
	for _, tt := range functionDumps {
		var codes [][]byte
		for _, c := range tt.codes {
			codes = append(codes, []byte(c))
		}
		if got := AppendFunctions(nil, codes); string(got) != tt.dump {
			t.Errorf("got  %q\nwant %q", got, tt.dump)
		}
		if err := Check([]byte(tt.dump)); err != nil {
			t.Error(err)
		}
		back, err := DecodeFunctions(nil, []byte(tt.dump), 1<<20)
		if err != nil || string(bytes.Join(back, nil)) != strings.Join(tt.codes, "") {
			t.Errorf("%q gives %q, %v", tt.dump, back, err)
		}
	}
}

func TestDecodeFunctionsRejectsInvalid(t *testing.T) {
	for _, tt := range []struct {
		inside string
		most   int
		want   error
	}{
		{"\xf6abc", 99, ErrOldFunction}, {"\x00\x01a", 99, ErrNoFunction}, {"\xf5", 99, ErrNoFunctionIn}, {"\xf5\x05ab", 99, ErrNoFunctionIn},
		{"\xf5\xc3\x04\x40\x64\x00a\xe0\x5a", 10, ErrTooLarge}, // exceeds the limit
	} {
		if _, err := DecodeFunctions(nil, Seal([]byte(tt.inside), functionsVersion), tt.most); !errors.Is(err, tt.want) {
			t.Errorf("%q: got %v, want %v", tt.inside, err, tt.want)
		}
	}
}
