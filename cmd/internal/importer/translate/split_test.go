package translate

import (
	"bytes"
	"fmt"
	"testing"
)

func TestSplit(t *testing.T) {
	for line, want := range map[string]string{ // "" stands for an error
		"INCR a":                         "15495[INCR a]",
		"RENAME {a}1 {a}2":               "15495[RENAME {a}1 {a}2]",
		"XGROUP DESTROY b g":             "3300[XGROUP DESTROY b g]",
		"unlink a b":                     "15495[unlink a]3300[unlink b]",
		"MSET a 1 b 2 a 3":               "15495[SET a 1]3300[SET b 2]15495[SET a 3]",
		"MSETNX a 1 b 2":                 "15495[SET a 1]3300[SET b 2]",
		"SMOVE a b m":                    "15495[SREM a m]3300[SADD b m]",
		"SWAPDB 0 1":                     "-1[SWAPDB 0 1]",
		"FUNCTION FLUSH":                 "-2[FUNCTION FLUSH]",
		"SORT a BY {a}* GET # STORE {a}": "15495[SORT a BY {a}* GET # STORE {a}]",
		"SORT a BY a* STORE {a}":         "",
		"SORT a GET *{a} STORE {a}":      "",
		"SORT a STORE b":                 "",
		"GEORADIUS a 0 0 1 m STORE b":    "",
		"ZUNIONSTORE a 2 a b":            "",
		"RENAME a b":                     "",
		"MSET a 1 b":                     "",
		"EVAL return 0":                  "",
	} {
		parts, err := Split(nil, bytes.Fields([]byte(line)))
		got := ""
		for _, p := range parts {
			got += fmt.Sprintf("%d%s", p.Slot, p.Args)
		}
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", line, got, err, want)
		}
	}
}
