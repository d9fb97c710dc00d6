package script

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
)

func TestSplit(t *testing.T) {
	cases := []struct {
		line string
		want []string
	}{
		{`SET k v`, []string{"SET", "k", "v"}},
		{`  GET   k  `, []string{"GET", "k"}},
		{`GET ""`, []string{"GET", ""}},
		{`""`, []string{""}},
		{`"a b" 'c d'`, []string{"a b", "c d"}},
		{`"\x00\xFf\n\r\t\a\b\\\"\q"`, []string{"\x00\xff\n\r\t\a\b\\\"q"}},
		{`'\x00 \' \n'`, []string{`\x00 ' \n`}},
		{`a\*b a"b c"`, []string{`a\*b`, "ab c"}},
		{`"\x0"`, []string{"x0"}},
	}
	for _, c := range cases {
		if got, err := split(c.line); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("split(%s) = %q, %v, want %q", c.line, got, err, c.want)
		}
	}
	for _, line := range []string{`"a`, `'a`, `"a"b`, `'a'b`} {
		if got, err := split(line); err == nil {
			t.Errorf("split(%s) = %q, want an error", line, got)
		}
	}
}

func TestParse(t *testing.T) {
	const text = `# What it shows.
# @session it has to

SET k v
OK

# b looks
b> !3 @sorted KEYS *
1) "k"

@until EXISTS k
~ \(integer\) [01]

EVAL '
  local k = KEYS[1]

  return k' 1 k
"k"

GET nothing
`
	s, err := Parse("x/y.txt", text)
	if err != nil {
		t.Fatal(err)
	}
	if got := string(s.Format()); got != text {
		t.Errorf("Format does not round-trip:\n%s", got)
	}
	if !s.Has("session") || s.Has("pinned") || s.Marks["session"] != "it has to" {
		t.Errorf("marks = %v", s.Marks)
	}
	steps := s.Steps()
	if len(steps) != 5 {
		t.Fatalf("%d steps, want 5", len(steps))
	}
	if st := steps[1]; st.Client != "b" || st.Proto != 3 || !st.Sorted || st.Line != 8 || !slices.Equal(st.Args, []string{"KEYS", "*"}) {
		t.Errorf("step 2 = %+v", st)
	}
	if st := steps[2]; st.Client != "a" || !st.Until || !st.Matches("(integer) 1") || st.Matches("(integer) 10") {
		t.Errorf("step 3 = %+v", st)
	}
	if st := steps[3]; st.Line != 14 || !slices.Equal(st.Args, []string{"EVAL", "\n  local k = KEYS[1]\n\n  return k", "1", "k"}) || st.Reply != `"k"` {
		t.Errorf("step 4 = %+v", st)
	}
	if st := steps[4]; st.Reply != "" || st.Matches("(nil)") {
		t.Errorf("a step without a reply matches: %+v", st)
	}
	for _, bad := range []string{"# @nosuch mark", `SET "k`, "b> !3", "GET k\n~ ("} {
		if _, err := Parse("x/y.txt", bad); err == nil {
			t.Errorf("parse(%q) succeeded, want an error", bad)
		}
	}
}

func TestParseLive(t *testing.T) {
	const text = `# What it shows.
# @live

a> INCR n
a> BLPOP q 0
(integer) 1

b> RPUSH q a>

a<
1) "q"
2) "a>"
`
	s, err := Parse("x/y.txt", text)
	if err != nil {
		t.Fatal(err)
	}
	if got := string(s.Format()); got != text {
		t.Errorf("Format does not round-trip:\n%s", got)
	}
	steps := s.Steps()
	if len(steps) != 3 {
		t.Fatalf("%d steps, want 3", len(steps))
	}
	if st := steps[0]; len(st.More) != 1 || !slices.Equal(st.More[0], []string{"BLPOP", "q", "0"}) || st.Reply != "(integer) 1" {
		t.Errorf("step 1 = %+v", st)
	}
	if st := steps[2]; !st.Receive || st.Client != "a" || st.Reply != "1) \"q\"\n2) \"a>\"" {
		t.Errorf("step 3 = %+v", st)
	}
	if _, err := Parse("x/y.txt", strings.Replace(text, "# @live\n", "", 1)); err == nil {
		t.Error("a script that is not live can have a<")
	}
}

func TestSorted(t *testing.T) {
	v, err := resp.Parse([]byte("*2\r\n$1\r\n0\r\n*3\r\n$1\r\nc\r\n$1\r\na\r\n$1\r\nb\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	st := &Step{Sorted: true}
	if got, want := st.Show(v), "1) \"0\"\n2) 1) \"a\"\n   2) \"b\"\n   3) \"c\""; got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
