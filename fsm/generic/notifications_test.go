package generic_test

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

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// recordNotifications names a command file in testdata in which to record the notifications of a
// real Redis:
//
//	go test ./fsm/generic -run TestNotifications -record-notifications notifications.txt
var recordNotifications = flag.String("record-notifications", "", "record the notifications of a real Redis in this testdata file")

// dbKey is a key in a database, written key@db outside database 0.
type dbKey struct {
	db  int
	key string
}

func (p dbKey) String() string {
	if p.db == 0 {
		return p.key
	}
	return fmt.Sprintf("%s@%d", p.key, p.db)
}

// watchedKeys returns the keys whose WATCH the file tests.
func watchedKeys() (places []dbKey) {
	for _, key := range strings.Fields("a b c d e f h l r s x y z one none") {
		places = append(places, dbKey{0, key})
	}
	return append(places, dbKey{1, "a"}, dbKey{1, "d"}, dbKey{1, "e"}, dbKey{2, "a"})
}

// outcome holds a command's notifications and the watched keys it touched.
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

// scriptLine is a command in the file and the output recorded below it.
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

// words splits a line into arguments. Quoted arguments use Go syntax.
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

// observed is a server whose notifications and watches can be inspected.
type observed interface {
	// run runs a command in database 0.
	run(args ...string) outcome
}

// ourObserved implements observed for RaftKV.
type ourObserved struct {
	*cmdtest.Store
	watched []dbKey
	events  keyspace.Events
}

func observeOurs(classes keyspace.Class, watched []dbKey) *ourObserved {
	o := &ourObserved{Store: cmdtest.NewStore(2), watched: watched}
	o.Version = feature.Newest
	o.Space.SetNotifications(classes|keyspace.ByEvent, &o.events)
	o.Missed = func(db int, key []byte) { o.Space.Txn(db, 0, 0).Notify(keyspace.Misses, "keymiss", key) }
	return o
}

func (o *ourObserved) run(args ...string) (out outcome) {
	versions := func() (all []uint64) {
		for _, p := range o.watched {
			all = append(all, o.Space.Version(p.db, []byte(p.key), o.Now))
		}
		return all
	}
	before := versions()
	o.Do(args...)
	for i, now := range versions() {
		if now != before[i] {
			out.touched = append(out.touched, o.watched[i].String())
		}
	}
	o.events.Take(func(_ []keyspace.Event, told []keyspace.Notification) {
		for _, n := range told {
			out.events = append(out.events, fmt.Sprintf("%s %s %s", n.Class, n.Event, dbKey{n.DB, string(n.Key)}))
		}
	})
	return out
}

// realObserved implements observed for Redis, with one connection per watched key.
type realObserved struct {
	*cmdtest.Redis
	t        *testing.T
	told     *cmdtest.Redis
	watched  []dbKey
	watchers []*cmdtest.Redis
}

func observeServer(t *testing.T, ref *realredis.Reference, classes string, watched []dbKey) *realObserved {
	t.Helper()
	server := ref.Run(t, "--notify-keyspace-events", "E"+classes)
	dial := func() *cmdtest.Redis { return cmdtest.NewRedis(t, server.Client(t)) }
	r := &realObserved{Redis: dial(), t: t, told: dial(), watched: watched}
	r.Do("DEBUG", "SET-ACTIVE-EXPIRE", "0")
	r.told.Do("PSUBSCRIBE", "__keyevent@*")
	for _, p := range watched {
		w := dial()
		w.Do("SELECT", strconv.Itoa(p.db))
		r.watchers = append(r.watchers, w)
	}
	return r
}

func (r *realObserved) run(args ...string) (out outcome) {
	r.eachWatcher("WATCH")
	r.Do(args...)
	for _, p := range r.watched {
		r.Do("OBJECT", "ENCODING", p.key) // removes an expired key without other events
	}
	for i, reply := range r.eachWatcher("EXEC") {
		if bytes.HasPrefix(reply, []byte("*-1")) {
			out.touched = append(out.touched, r.watched[i].String())
		}
	}
	if err := r.told.Conn.Send([]byte("PING")); err != nil {
		r.t.Fatal(err)
	}
	for {
		message, err := r.told.Conn.Receive()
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
		out.events = append(out.events, fmt.Sprintf("%s %s", event, dbKey{db, text(3)}))
	}
}

// eachWatcher makes every connection watch its key, or checks whether the watch still holds.
func (r *realObserved) eachWatcher(what string) (replies [][]byte) {
	for i, p := range r.watched {
		c := r.watchers[i].Conn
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
			if reply, err = r.watchers[i].Conn.Receive(); err != nil {
				r.t.Fatal(err)
			}
		}
		replies = append(replies, reply)
	}
	return replies
}

// runScript runs the commands and returns their outcomes.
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

// classLetters are the flags that each select a single event class.
const classLetters = "g$lshzxetdnm"

// recordAll queries Redis once with all classes and once per class, because messages do not name
// their class.
func recordAll(t *testing.T, file string) {
	t.Helper()
	lines := readNotifications(t, file)
	ref := cmp.Or(recordedBy[filepath.Base(file)], realredis.Followed)
	all := runScript(t, lines, observeServer(t, ref, "Anm", watchedKeys()))
	for _, letter := range classLetters {
		for i, o := range runScript(t, lines, observeServer(t, ref, string(letter), watchedKeys())) {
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

// TestNotificationsOfEveryWrite checks that the recordings cover every write command.
func TestNotificationsOfEveryWrite(t *testing.T) {
	missing := map[string]bool{}
	// The reference servers have no modules, so those types test their own notifications.
	core := slices.DeleteFunc(generic.All(types.Table()), func(c command.Command) bool { return c.Group.Module() != "" && (c.Group != spec.Search || c.HasKeys()) })
	for _, c := range declared(core) {
		if strings.Contains(c.since, "write") {
			missing[c.name] = true
		}
	}
	for _, name := range []string{
		"PFDEBUG", "RESTORE-ASKING", // a debug command and an alias
		"EVAL", "EVALSHA", "SCRIPT|FLUSH", "SCRIPT|LOAD", // the script's commands notify
		"FCALL", "FUNCTION|DELETE", "FUNCTION|FLUSH", "FUNCTION|LOAD", "FUNCTION|RESTORE",
		"FT.ALIASADD", "FT.ALIASDEL", "FT.ALIASUPDATE", "FT.ALTER", "FT.CREATE", "FT.DICTADD", "FT.DICTDEL", "FT.SYNUPDATE", // they change no key
		"FT._ALIASADDIFNX", "FT._ALIASDELIFX", "FT._ALTERIFNX", "FT._CREATEIFNX", // likewise
		"FT.DROP", "FT.DROPINDEX", "FT._DROPIFX", "FT._DROPINDEXIFX", "RAFT.DELDOCS", // they delete keys as DEL does
		"BLMOVEM", "HIMPORT|SET", "LMOVEM", // no reference server has them; see tests/scripts/notifications/redis810.txt
		"RAFT.FENCE", "RAFT.ONCE", "RAFT.SESSION", // the wrapped command notifies
		"RAFT.IMPORT|CLEAR", "RAFT.IMPORT|CLOSE", "RAFT.IMPORT|LIST", "RAFT.IMPORT|OPEN", "RAFT.IMPORT|RUN", // the step's commands notify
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
		t.Errorf("no recording covers %s", name)
	}
}

// recordings are the files recorded from a real Redis.
var recordings = []string{
	"testdata/notifications.txt", "testdata/notifications_fields.txt", "testdata/notifications_redis8.txt", "testdata/notifications_valkey9.txt",
	"testdata/notifications_streams.txt",
}

// recordedBy names the reference server for commands that the default reference lacks.
var recordedBy = map[string]*realredis.Reference{
	"notifications_fields.txt": realredis.Redis74, "notifications_redis8.txt": realredis.Redis8, "notifications_valkey9.txt": realredis.Valkey9,
	"notifications_streams.txt": realredis.Redis8,
}

// TestNotifications compares notifications and touched keys with the recordings.
func TestNotifications(t *testing.T) {
	if *recordNotifications != "" {
		recordAll(t, filepath.Join("testdata", *recordNotifications))
		return
	}
	for _, file := range recordings {
		lines := readNotifications(t, file)
		for i, o := range runScript(t, lines, observeOurs(keyspace.AllClasses|keyspace.Creations|keyspace.Misses, watchedKeys())) {
			if got := o.lines(); got != lines[i].recorded {
				t.Errorf("%s\n got\n%swant\n%s", lines[i].text, got, lines[i].recorded)
			}
		}
	}
}
