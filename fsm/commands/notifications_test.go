package commands

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/tests/realredis"
)

// recordNotifications names a file of commands in testdata. What a real Redis tells of them is
// written into it:
//
//	go test ./fsm/commands -run TestNotifications -record-notifications notifications.txt
var recordNotifications = flag.String("record-notifications", "", "write what the real Redis tells into this file of testdata")

// place is a key of a database, written as key@db outside of database 0.
type place struct {
	db  int
	key string
}

func (p place) String() string {
	if p.db == 0 {
		return p.key
	}
	return fmt.Sprintf("%s@%d", p.key, p.db)
}

// scriptPlaces are the keys whose WATCH is tested in the file.
func scriptPlaces() (places []place) {
	for _, key := range strings.Fields("a b c d e f h l r s x y z one none") {
		places = append(places, place{0, key})
	}
	return append(places, place{1, "a"}, place{1, "d"}, place{1, "e"}, place{2, "a"})
}

// outcome is what a command told, and whose WATCH it broke.
type outcome struct{ events, touched []string }

func (o outcome) lines() string {
	var b strings.Builder
	for _, e := range o.events {
		b.WriteString("\t" + e + "\n")
	}
	if len(o.touched) > 0 {
		b.WriteString("\twatch " + strings.Join(o.touched, " ") + "\n")
	}
	return b.String()
}

// script is the file: paragraphs of commands, each with the lines recorded below it.
type scriptLine struct{ text, recorded string }

func readNotifications(t *testing.T, file string) (lines []scriptLine) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if line[0] == '\t' {
			lines[len(lines)-1].recorded += line
			continue
		}
		lines = append(lines, scriptLine{text: strings.TrimSuffix(line, "\n")})
	}
	return lines
}

// words splits a line into arguments. Those in quotes are as Go writes strings.
func words(t *testing.T, line string) (args []string) {
	t.Helper()
	for line = strings.TrimSpace(line); line != ""; line = strings.TrimSpace(line) {
		if line[0] != '"' {
			word, rest, _ := strings.Cut(line, " ")
			args, line = append(args, word), rest
			continue
		}
		quoted, err := strconv.QuotedPrefix(line)
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		word, _ := strconv.Unquote(quoted)
		args, line = append(args, word), line[len(quoted):]
	}
	return args
}

// observed is a server whose notifications and watches are looked at.
type observed interface {
	// run runs a command in database 0.
	run(args ...string) outcome
}

// ourObserved is ours.
type ourObserved struct {
	*ours
	watched []place
	events  keyspace.Events
}

func observeOurs(classes keyspace.Class, watched []place) *ourObserved {
	o := &ourObserved{ours: newOurs(2), watched: watched}
	o.version = feature.Blocking
	o.space.Notifies(classes|keyspace.ByEvent, &o.events)
	o.missed = func(db int, key []byte) { o.space.Txn(db, 0, 0).Notify(keyspace.Misses, "keymiss", key) }
	return o
}

func (o *ourObserved) run(args ...string) (out outcome) {
	versions := func() (all []uint64) {
		for _, p := range o.watched {
			all = append(all, o.space.Version(p.db, []byte(p.key), o.now))
		}
		return all
	}
	before := versions()
	o.do(args...)
	for i, now := range versions() {
		if now != before[i] {
			out.touched = append(out.touched, o.watched[i].String())
		}
	}
	o.events.Take(func(_ []keyspace.Event, told []keyspace.Notification) {
		for _, n := range told {
			out.events = append(out.events, fmt.Sprintf("%s %s %s", n.Class, n.Event, place{n.DB, string(n.Key)}))
		}
	})
	return out
}

// realObserved is a real Redis with a connection for each key that is watched.
type realObserved struct {
	*realRedis
	told     *realRedis
	watched  []place
	watchers []*realRedis
}

func observeServer(t *testing.T, ref *realredis.Reference, classes string, watched []place) *realObserved {
	t.Helper()
	server := ref.Run(t, "--notify-keyspace-events", "E"+classes)
	dial := func() *realRedis { return &realRedis{t, server.Client(t)} }
	r := &realObserved{realRedis: dial(), told: dial(), watched: watched}
	r.do("DEBUG", "SET-ACTIVE-EXPIRE", "0")
	r.told.do("PSUBSCRIBE", "__keyevent@*")
	for _, p := range watched {
		w := dial()
		w.do("SELECT", strconv.Itoa(p.db))
		r.watchers = append(r.watchers, w)
	}
	return r
}

func (r *realObserved) run(args ...string) (out outcome) {
	r.eachWatcher("WATCH")
	r.do(args...)
	for _, p := range r.watched {
		r.do("OBJECT", "ENCODING", p.key) // has an expired key removed, and tells nothing else
	}
	for i, reply := range r.eachWatcher("EXEC") {
		if bytes.HasPrefix(reply, []byte("*-1")) {
			out.touched = append(out.touched, r.watched[i].String())
		}
	}
	if err := r.told.conn.Send([]byte("PING")); err != nil {
		r.t.Fatal(err)
	}
	for {
		message, err := r.told.conn.Receive()
		if err != nil {
			r.t.Fatal(err)
		}
		parts, _ := realredis.Elements(message)
		if len(parts) != 4 {
			return out // the reply to PING
		}
		text := func(i int) string { return string(bytes.Split(parts[i], []byte("\r\n"))[1]) }
		var db int
		var event string
		if _, err := fmt.Sscanf(text(2), "__keyevent@%d__:%s", &db, &event); err != nil {
			r.t.Fatalf("%q: %v", message, err)
		}
		out.events = append(out.events, fmt.Sprintf("%s %s", event, place{db, text(3)}))
	}
}

// eachWatcher has every key watched, or tests whether that still holds.
func (r *realObserved) eachWatcher(what string) (replies [][]byte) {
	for i, p := range r.watched {
		c := r.watchers[i].conn
		if what == "WATCH" {
			_ = c.Send([]byte("WATCH"), []byte(p.key))
		} else {
			_ = c.Send([]byte("MULTI"))
			_ = c.Send([]byte("PING"))
			_ = c.Send([]byte("EXEC"))
		}
		if err := c.Flush(); err != nil {
			r.t.Fatal(err)
		}
	}
	for i := range r.watched {
		n := 1
		if what == "EXEC" {
			n = 3
		}
		var reply []byte
		for range n {
			var err error
			if reply, err = r.watchers[i].conn.Receive(); err != nil {
				r.t.Fatal(err)
			}
		}
		replies = append(replies, reply)
	}
	return replies
}

// runScript runs the commands and returns what came of each.
func runScript(t *testing.T, lines []scriptLine, on observed) (all []outcome) {
	t.Helper()
	for _, l := range lines {
		switch {
		case l.text == "":
			on.run("FLUSHALL")
			all = append(all, outcome{})
		case l.text[0] == '#':
			all = append(all, outcome{})
		default:
			all = append(all, on.run(words(t, l.text)...))
		}
	}
	return all
}

// classLetters are those that stand for one class.
const classLetters = "g$lshzxetdnm"

// recordAll asks the real Redis: once for all classes, and once for each, because a message does
// not say its class.
func recordAll(t *testing.T, file string) {
	t.Helper()
	lines := readNotifications(t, file)
	ref := cmp.Or(recordedBy[filepath.Base(file)], realredis.Followed)
	all := runScript(t, lines, observeServer(t, ref, "Anm", scriptPlaces()))
	for _, letter := range classLetters {
		for i, o := range runScript(t, lines, observeServer(t, ref, string(letter), scriptPlaces())) {
			for _, event := range o.events {
				at := slices.Index(all[i].events, event)
				if at < 0 {
					t.Fatalf("%s: %s came only when other classes were off", lines[i].text, event)
				}
				all[i].events[at] = string(letter) + " " + event
			}
		}
	}
	var b strings.Builder
	for i, l := range lines {
		b.WriteString(l.text + "\n" + all[i].lines())
	}
	if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// TestNotificationsOfEveryWrite: a real Redis was asked about every command that writes.
func TestNotificationsOfEveryWrite(t *testing.T) {
	missing := map[string]bool{}
	for _, c := range declared(All()) {
		if strings.Contains(c.since, "write") {
			missing[c.name] = true
		}
	}
	for _, name := range []string{
		"PFDEBUG", "RESTORE-ASKING", // for tests, and an alias
		"EVAL", "EVALSHA", "SCRIPT|FLUSH", "SCRIPT|LOAD", // the commands of a script tell
		"FCALL", "FUNCTION|DELETE", "FUNCTION|FLUSH", "FUNCTION|LOAD", "FUNCTION|RESTORE",
		"RAFT.FENCE", "RAFT.ONCE", "RAFT.SESSION", // the command behind a prefix tells
		"RAFT.IMPORT|CLEAR", "RAFT.IMPORT|CLOSE", "RAFT.IMPORT|LIST", "RAFT.IMPORT|OPEN", "RAFT.IMPORT|RUN", // and those of a step
	} {
		delete(missing, name)
	}
	for _, file := range recordings {
		for _, l := range readNotifications(t, file) {
			if args := append(words(t, l.text), "", ""); args[0] != "" {
				delete(missing, args[0])
				delete(missing, args[0]+"|"+args[1])
			}
		}
	}
	for name := range missing {
		t.Errorf("no recording shows what %s tells", name)
	}
}

// recordings are what a real Redis was recorded to tell.
var recordings = []string{"testdata/notifications.txt", "testdata/notifications_fields.txt", "testdata/notifications_redis8.txt"}

// recordedBy names the server for the commands that the one we follow does not have.
var recordedBy = map[string]*realredis.Reference{"notifications_fields.txt": realredis.Redis74, "notifications_redis8.txt": realredis.Redis8}

// TestNotifications compares what we tell with what a real Redis was recorded to tell, and
// which watched keys a command touches.
func TestNotifications(t *testing.T) {
	if *recordNotifications != "" {
		recordAll(t, filepath.Join("testdata", *recordNotifications))
		return
	}
	for _, file := range recordings {
		lines := readNotifications(t, file)
		for i, o := range runScript(t, lines, observeOurs(keyspace.EveryClass, scriptPlaces())) {
			if got := o.lines(); got != lines[i].recorded {
				t.Errorf("%s\n got\n%swant\n%s", lines[i].text, got, lines[i].recorded)
			}
		}
	}
}
