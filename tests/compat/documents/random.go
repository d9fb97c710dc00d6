package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

type randomRun struct {
	module   string
	commands int
	seed     uint64
}

// outcome is what a command did on one server.
type outcome struct {
	reply resp.Value
	after string // the document, or "" if the key is absent
}

// step is a command that has run on both servers.
type step struct {
	args         []string
	before       string
	ours, theirs outcome
	server       server // ours
}

// compareRandom runs each command on the same document in both servers, and compares replies and results.
func compareRandom(ours server, run randomRun, counts tally) error {
	const commandsPerDocument, batchSize = 12, 600
	valkey, err := realredis.Valkey9.Start("--loadmodule", run.module)
	if err != nil {
		return err
	}
	defer valkey.Stop()
	theirs, err := valkey.Dial()
	if err != nil {
		return err
	}
	defer theirs.Close()
	g, doc := &generator{Rand: rand.New(rand.NewPCG(run.seed, 0))}, ""
	for left := run.commands; left > 0; left -= batchSize {
		steps := make([]step, min(left, batchSize))
		for i := range steps {
			args := []string{"JSON.SET", "k", "$", ""}
			if i%commandsPerDocument == 0 || doc == "" && g.IntN(2) == 0 {
				args[3] = g.value(3)
			} else {
				args = g.command(doc)
			}
			reply := call(ours, args...)
			steps[i] = step{args: args, before: doc, ours: outcome{reply, call(ours, "JSON.GET", "k").Text()}, server: ours}
			doc = steps[i].ours.after
		}
		if err := replay(theirs, steps); err != nil {
			return err
		}
		for i := range steps {
			counts.add(steps[i].judge(), steps[i].String)
		}
	}
	return nil
}

// replay runs the steps on Valkey in one pipeline, each on the document that we had before it.
func replay(conn *realredis.Conn, steps []step) error {
	for _, s := range steps {
		reset := []string{"JSON.SET", "k", "$", s.before}
		if s.before == "" {
			reset = []string{"DEL", "k"}
		}
		for _, words := range [][]string{reset, s.args, {"JSON.GET", "k"}} {
			if err := conn.Send(argsOf(words)...); err != nil {
				return err
			}
		}
	}
	err := conn.Flush()
	for i := 0; i < len(steps) && err == nil; i++ {
		var replies [3]resp.Value
		for j := 0; j < len(replies) && err == nil; j++ {
			replies[j], err = parse(conn.Receive())
		}
		steps[i].theirs = outcome{replies[1], replies[2].Text()}
	}
	return err
}

func (s *step) String() string {
	return fmt.Sprintf("%.200q on %.300s\n  ours   %.150q  %.300s\n  theirs %.150q  %.300s",
		s.args, s.before, resp.FormatCLI(s.ours.reply), s.ours.after, resp.FormatCLI(s.theirs.reply), s.theirs.after)
}

var number = regexp.MustCompile(`-?\d+(\.\d+)?(e[-+]?\d+)?`)

// canonical spells all numbers alike. Valkey keeps the text of a float, and turns a whole result into an integer.
func canonical(text string) string {
	return number.ReplaceAllStringFunc(text, func(n string) string {
		f, _ := strconv.ParseFloat(n, 64)
		if f == 0 {
			return "0"
		}
		return strconv.FormatFloat(f, 'g', -1, 64)
	})
}

func same(a, b string) bool { return a == b || canonical(a) == canonical(b) }

func (o outcome) failed() bool { return o.reply.Kind == resp.KindError }

func (s *step) judge() string {
	a, b := resp.FormatCLI(s.ours.reply), resp.FormatCLI(s.theirs.reply)
	switch {
	case s.ours.failed() && s.ours.after != s.before:
		return unexplained
	case a == b && s.ours.after == s.theirs.after:
		return agreed
	case same(a, b) && same(s.ours.after, s.theirs.after):
		return "(same but for the spelling of numbers)"
	case s.ours.failed() && s.theirs.failed() && same(s.ours.after, s.theirs.after):
		return "(both fail, with their own texts)"
	}
	for _, r := range rules {
		if r.applies(s) {
			return r.name
		}
	}
	return unexplained
}

func (s *step) is(names ...string) bool {
	for _, name := range names {
		if s.args[0] == "JSON."+name {
			return true
		}
	}
	return false
}

func (s *step) has(option string) bool { return s.args[len(s.args)-1] == option }

// jsonPath returns the path, converted if it is a legacy path.
func (s *step) jsonPath() string {
	return "$" + strings.TrimSuffix(strings.TrimPrefix(s.args[2], "$"), ".")
}

func (s *step) indefinite() bool { return indefinite(s.args[2]) }

func indefinite(path string) bool {
	return strings.ContainsAny(path, "*?:,") || strings.Contains(path, "..")
}

func (s *step) sameButForOrder() bool {
	var a, b any
	return json.Unmarshal([]byte(s.ours.after), &a) == nil && json.Unmarshal([]byte(s.theirs.after), &b) == nil && reflect.DeepEqual(a, b)
}

// unchanged reports whether both servers have kept the document.
func (s *step) unchanged() bool { return s.ours.after == s.before && same(s.theirs.after, s.before) }
