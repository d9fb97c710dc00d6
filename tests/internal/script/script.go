// Package script parses and formats corpus scripts, and plays the scripts with blocked or
// subscribed clients. Package scripts documents the format.
package script

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// Script is one file of the corpus.
type Script struct {
	Path  string // "string/set.txt"
	Items []Item
	Marks map[string]string // "since": "7.2"
}

// Item is a step, or the comment or blank line between steps.
type Item struct {
	Text string // comment text; empty for a blank line
	Step *Step
}

// Step is a command and its expected reply, or an unsolicited message.
type Step struct {
	Line    int
	Command string // the whole command line, as written
	Client  string
	Receive bool // no command: the client only receives
	Proto   int  // 0 keeps the current protocol
	Sorted  bool
	Until   bool
	Args    []string
	More    [][]string     // further commands, pipelined with Args
	Reply   string         // in redis-cli format; empty if not yet recorded
	Pattern *regexp.Regexp // alternative to Reply
}

var markLine = regexp.MustCompile(`^# @(\w+) ?(.*)$`)

var knownMarks = []string{"session", "pinned", "timed", "live", "spread", "cluster", "former", "since", "module", "differs"}

// Parse parses a script. path is used in errors.
func Parse(path, text string) (*Script, error) {
	s := &Script{Path: path, Marks: map[string]string{}}
	var open *Step
	var reply []string
	finish := func() error {
		if open == nil {
			return nil
		}
		open.Reply = strings.Join(reply, "\n")
		if p, ok := strings.CutPrefix(open.Reply, "~ "); ok {
			re, err := regexp.Compile("^(?s:" + p + ")$")
			if err != nil {
				return fmt.Errorf("%s:%d: %w", path, open.Line, err)
			}
			open.Pattern = re
		}
		s.Items = append(s.Items, Item{Step: open})
		open, reply = nil, nil
		return nil
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	for i, line := range lines {
		switch {
		case open != nil && len(reply) == 0 && !open.Receive && strings.HasPrefix(line, open.Client+"> "):
			next, err := ParseCommand(line)
			if joinContinuation(err, lines, i) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("%s:%d: %w", path, i+1, err)
			}
			open.Command += "\n" + line
			open.More = append(open.More, next.Args)
		case open != nil && line != "":
			reply = append(reply, line)
		case line == "":
			if err := finish(); err != nil {
				return nil, err
			}
			s.Items = append(s.Items, Item{})
		case line[0] == '#':
			if m := markLine.FindStringSubmatch(line); m != nil {
				if !slices.Contains(knownMarks, m[1]) {
					return nil, fmt.Errorf("%s:%d: unknown mark @%s", path, i+1, m[1])
				}
				s.Marks[m[1]] = m[2]
			}
			s.Items = append(s.Items, Item{Text: line})
		default:
			st, err := ParseCommand(line)
			if joinContinuation(err, lines, i) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("%s:%d: %w", path, i+1, err)
			}
			st.Line = i + 1 - strings.Count(line, "\n")
			open = st
		}
	}
	if err := finish(); err != nil {
		return nil, err
	}
	for _, st := range s.Steps() {
		if (st.Receive || len(st.More) > 0) && !s.Has("live") {
			return nil, fmt.Errorf("%s:%d: only a @live script can have this", path, st.Line)
		}
	}
	return s, nil
}

// errOpen indicates an unterminated quote.
var errOpen = errors.New("no closing")

// joinContinuation reports whether the command on line i continues on the next line. If so, it
// moves the command to that line.
func joinContinuation(err error, lines []string, i int) bool {
	if !errors.Is(err, errOpen) || i+1 == len(lines) {
		return false
	}
	lines[i+1] = lines[i] + "\n" + lines[i+1]
	return true
}

var (
	clientPrefix  = regexp.MustCompile(`^([a-z])> `)
	receivePrefix = regexp.MustCompile(`^([a-z])<$`)
)

// ParseCommand parses a command line, or a receive line such as a<, into a step without a reply.
func ParseCommand(line string) (*Step, error) {
	s := &Step{Command: line, Client: "a"}
	if m := receivePrefix.FindStringSubmatch(line); m != nil {
		s.Client, s.Receive = m[1], true
		return s, nil
	}
	if m := clientPrefix.FindStringSubmatch(line); m != nil {
		s.Client, line = m[1], line[len(m[0]):]
	}
	for {
		word, rest, _ := strings.Cut(line, " ")
		switch word {
		case "!2":
			s.Proto = 2
		case "!3":
			s.Proto = 3
		case "@sorted":
			s.Sorted = true
		case "@until":
			s.Until = true
		default:
			args, err := split(line)
			if err == nil && len(args) == 0 {
				err = fmt.Errorf("no command in %q", s.Command)
			}
			s.Args = args
			return s, err
		}
		line = rest
	}
}

// Format returns the script's text, including replies.
func (s *Script) Format() []byte {
	var b bytes.Buffer
	for _, it := range s.Items {
		if it.Step == nil {
			b.WriteString(it.Text + "\n")
			continue
		}
		b.WriteString(it.Step.Command + "\n")
		if it.Step.Reply != "" {
			b.WriteString(it.Step.Reply + "\n")
		}
	}
	return b.Bytes()
}

// Steps returns the script's steps in order.
func (s *Script) Steps() (steps []*Step) {
	for _, it := range s.Items {
		if it.Step != nil {
			steps = append(steps, it.Step)
		}
	}
	return steps
}

// Has reports whether the script has mark.
func (s *Script) Has(mark string) bool {
	_, ok := s.Marks[mark]
	return ok
}

// Commands returns the commands that the step pipelines.
func (st *Step) Commands() [][]string {
	if st.Receive {
		return nil
	}
	return append([][]string{st.Args}, st.More...)
}

// Show formats a reply like redis-cli, sorting it if the step requires.
func (st *Step) Show(v resp.Value) string {
	if st.Sorted {
		sortInnermost(v)
	}
	return resp.FormatCLI(v)
}

// Matches reports whether reply is the expected reply.
func (st *Step) Matches(reply string) bool {
	if st.Pattern != nil {
		return st.Pattern.MatchString(reply)
	}
	return st.Reply == reply
}

// sortInnermost sorts every array that has no arrays in it.
func sortInnermost(v resp.Value) {
	flat := true
	for _, e := range v.Elems {
		if e.Elems != nil || e.Kind == resp.KindArray {
			sortInnermost(e)
			flat = false
		}
	}
	if flat {
		slices.SortFunc(v.Elems, func(a, b resp.Value) int { return bytes.Compare(a.Str, b.Str) })
	}
}

// split splits a command line like redis-cli (sdssplitargs).
func split(line string) (args []string, err error) {
	for {
		line = strings.TrimLeft(line, " \t")
		if line == "" {
			return args, nil
		}
		var arg []byte
		if arg, line, err = nextArg(line); err != nil {
			return nil, err
		}
		args = append(args, string(arg))
	}
}

var escapes = map[byte]byte{'n': '\n', 'r': '\r', 't': '\t', 'b': '\b', 'a': '\a'}

func nextArg(s string) (arg []byte, rest string, err error) {
	quote := byte(0)
	for len(s) > 0 {
		c := s[0]
		s = s[1:]
		switch {
		case quote == 0 && (c == ' ' || c == '\t'):
			return arg, s, nil
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote != 0 && c == quote:
			if s != "" && s[0] != ' ' {
				return nil, "", fmt.Errorf("text behind a closing quote: %q", s)
			}
			return arg, s, nil
		case quote == '"' && c == '\\' && len(s) >= 3 && s[0] == 'x' && isHex(s[1]) && isHex(s[2]):
			arg = append(arg, unhex(s[1])<<4|unhex(s[2]))
			s = s[3:]
		case quote == '"' && c == '\\' && s != "":
			if e, ok := escapes[s[0]]; ok {
				arg = append(arg, e)
			} else {
				arg = append(arg, s[0])
			}
			s = s[1:]
		case quote == '\'' && c == '\\' && s != "" && s[0] == '\'':
			arg = append(arg, '\'')
			s = s[1:]
		default:
			arg = append(arg, c)
		}
	}
	if quote != 0 {
		return nil, "", fmt.Errorf("%w %c", errOpen, quote)
	}
	return arg, "", nil
}

func isHex(c byte) bool { return strings.IndexByte("0123456789abcdefABCDEF", c) >= 0 }

func unhex(c byte) byte {
	return byte(strings.Index("0123456789abcdef", strings.ToLower(string(rune(c)))))
}
