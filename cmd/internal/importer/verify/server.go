package verify

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/types/timeseries"
	"github.com/raftkv/raftkv/resp"
)

// server reads from the source or from one group of the cluster. After an error that is not a refusedError, the caller
// must close it; the next call then reconnects.
type server struct {
	dial    Dialer
	name    string
	series  map[key]bool  // the keys whose links are read too
	timeout time.Duration // of each read and write, or 0 for client.DefaultTimeout
	// tooLarge is Config.TooLarge for the source, and otherwise nil.
	tooLarge func(db int, key string) bool

	conn     *client.Conn // nil while disconnected
	db       int          // selected on conn
	skew     int64        // the server's clock minus ours, in milliseconds
	relative bool         // it refuses PEXPIRETIME, so deadlines come from PTTL
}

// value is the state of a key on one server.
type value struct {
	payload  []byte // nil if the key does not exist
	deadline int64  // in Unix milliseconds, or 0 for none
	slack    int64  // the uncertainty of deadline
	links    links  // of a time series
	err      error  // why the key cannot be read
}

// clockSlack is the error, in milliseconds, that is tolerated in a reading of a server's clock.
const clockSlack = 1000

// refusedError means that a server will not run a command at all, or not for this user.
type refusedError struct{ error }

func (s *server) refuses(command string, err error) error {
	text, _, _ := strings.Cut(err.Error(), ", with args beginning")
	return refusedError{fmt.Errorf("%s refuses %s (%s)", s.name, command, text)}
}

// isTemporary reports whether err is a lost connection, or a reply that says to try again or elsewhere.
func isTemporary(err error) bool {
	codes := []string{"", "UNKNOWN", "CLUSTERDOWN", "TRYAGAIN", "LOADING", "MOVED", "ASK", "REDIRECT", "MASTERDOWN", "BUSY", "NOAUTH"}
	return err != nil && slices.Contains(codes, client.Code(err))
}

// isUnknown reports whether err says that a command does not exist, as it does for a renamed command.
func isUnknown(err error) bool {
	return client.Code(err) == "ERR" && strings.Contains(strings.ToLower(err.Error()), "unknown")
}

// refusesCommand reports whether an error reply concerns the command, whatever its key.
func refusesCommand(err error) bool {
	return isUnknown(err) || client.Code(err) == "NOPERM" && strings.Contains(err.Error(), "to run the")
}

func (s *server) close() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// reply is the result of one command of a pipeline.
type reply struct {
	resp.Value
	err error // an error reply that is not temporary
}

// do runs a single command.
func (s *server) do(words ...string) (reply, error) {
	replies, err := s.pipeline([][][]byte{client.Args(words...)})
	if err != nil {
		return reply{}, err
	}
	return replies[0], nil
}

// pipeline runs commands, first connecting if necessary.
func (s *server) pipeline(commands [][][]byte) ([]reply, error) {
	if s.conn == nil {
		if err := s.connect(); err != nil {
			return nil, err
		}
	}
	conn, sent := s.conn, make(chan struct{})
	conn.SetTimeout(cmp.Or(s.timeout, client.DefaultTimeout))
	defer func() { <-sent }()
	go func() { // a server may stop reading until we receive
		defer close(sent)
		for _, args := range commands {
			conn.Send(args...)
		}
		_ = conn.Flush() // Receive reports any error
	}()
	replies := make([]reply, len(commands))
	for i := range replies {
		r := &replies[i]
		if r.Value, r.err = conn.Receive(); isTemporary(r.err) {
			s.close()
			return nil, fmt.Errorf("%s: %w", s.name, r.err)
		}
	}
	return replies, nil
}

func (s *server) connect() (err error) {
	if s.conn, err = s.dial(); err != nil {
		s.conn = nil
		return err
	}
	// Both commands are optional. NO-TOUCH keeps our reads out of the server's eviction order.
	replies, err := s.pipeline([][][]byte{client.Args("CLIENT", "NO-TOUCH", "ON"), client.Args("TIME")})
	if s.db, s.skew = 0, 0; err == nil && len(replies[1].Elems) == 2 {
		seconds, _ := strconv.ParseInt(replies[1].Elems[0].Text(), 10, 64)
		micros, _ := strconv.ParseInt(replies[1].Elems[1].Text(), 10, 64)
		s.skew = seconds*1000 + micros/1000 - time.Now().UnixMilli()
	}
	return err
}

// now returns the server's time in Unix milliseconds.
func (s *server) now() int64 { return time.Now().UnixMilli() + s.skew }

// use connects and selects a database. exists is false if the server has no such database.
func (s *server) use(db int) (exists bool, err error) {
	if s.conn == nil {
		if err := s.connect(); err != nil {
			return false, err
		}
	}
	if s.db == db {
		return true, nil
	}
	r, err := s.do("SELECT", strconv.Itoa(db))
	switch {
	case err != nil:
		return false, err
	case r.err == nil:
		s.db = db
		return true, nil
	case strings.Contains(r.err.Error(), "out of range"), strings.Contains(r.err.Error(), "in cluster mode"):
		return false, nil
	}
	return false, s.refuses("SELECT", r.err)
}

// bounded is like pipeline. Unless bounds is nil, it also reads the server's position before and after the commands.
func (s *server) bounded(commands [][][]byte, bounds *[2]Position) ([]reply, error) {
	if bounds == nil {
		return s.pipeline(commands)
	}
	info := [][][]byte{client.Args("INFO", "replication")}
	replies, err := s.pipeline(slices.Concat(info, commands, info))
	if err != nil {
		return nil, err
	}
	for i, r := range []reply{replies[0], replies[len(replies)-1]} {
		if r.err != nil {
			return nil, s.refuses("INFO", r.err)
		}
		bounds[i].ID = infoField(r.Text(), "master_replid")
		if bounds[i].Offset, err = strconv.ParseInt(infoField(r.Text(), "master_repl_offset"), 10, 64); err != nil {
			return nil, refusedError{fmt.Errorf("%s shows no replication offset in INFO", s.name)}
		}
	}
	return replies[1 : len(replies)-1], nil
}

func infoField(info, name string) string {
	_, rest, _ := strings.Cut(info, "\n"+name+":")
	field, _, _ := strings.Cut(rest, "\r")
	return field
}

var wordDump, wordPTTL, wordPExpireTime = []byte("DUMP"), []byte("PTTL"), []byte("PEXPIRETIME")

var errTooLarge = errors.New("it was copied in parts, and is too large to read at once")

// readKeys returns the values of keys. bounds is as for bounded.
func (s *server) readKeys(db int, names []string, bounds *[2]Position) ([]value, error) {
	values := make([]value, len(names))
	exists, err := s.use(db)
	if _, refused := errors.AsType[refusedError](err); refused {
		for i := range values {
			values[i].err = err
		}
	} else if err != nil {
		return nil, err
	}
	var commands [][][]byte
	for i := 0; exists && i < len(names); i++ {
		name := []byte(names[i])
		read := wordDump
		if s.tooLarge != nil && s.tooLarge(db, names[i]) {
			read, values[i].err = s.deadlineCommand(), errTooLarge // a placeholder in the pipeline
		}
		commands = append(commands, [][]byte{read, name}, [][]byte{s.deadlineCommand(), name})
	}
	keys := len(commands) / 2
	var series []int // indexes into names
	for i := range keys {
		if s.series[key{db, names[i]}] {
			commands, series = append(commands, client.Args(timeseries.InfoCommand, names[i])), append(series, i)
		}
	}
	before := s.now()
	replies, err := s.bounded(commands, bounds)
	slack := s.now() - before + clockSlack
	if err != nil {
		return nil, err
	}
	for i := range keys {
		dump, expiry, v := replies[2*i], replies[2*i+1], &values[i]
		switch failure := cmp.Or(dump.err, expiry.err); {
		case v.err != nil:
		case refusesCommand(dump.err):
			return nil, s.refuses("DUMP", dump.err)
		case refusesCommand(expiry.err) && s.relative:
			return nil, s.refuses("PTTL", expiry.err)
		case refusesCommand(expiry.err):
			s.relative = true
			return s.readKeys(db, names, bounds)
		case failure != nil:
			v.err = fmt.Errorf("%s: %w", s.name, failure)
		case dump.IsNull() || expiry.Int == -2:
		case expiry.Int == -1:
			v.payload = dump.Str
		case s.relative:
			*v = value{payload: dump.Str, deadline: before + expiry.Int, slack: slack}
		default:
			*v = value{payload: dump.Str, deadline: expiry.Int}
		}
	}
	for j, i := range series {
		if info := replies[2*keys+j]; info.err == nil {
			values[i].links = parseLinks(info.Value)
		} else if isSeries(values[i].payload) {
			values[i].err = s.refuses(timeseries.InfoCommand, info.err)
		}
	}
	return values, nil
}

func (s *server) deadlineCommand() []byte {
	if s.relative {
		return wordPTTL
	}
	return wordPExpireTime
}

// absent returns the keys that the server does not confirm to exist.
func (s *server) absent(db int, names []string) (absent []string, err error) {
	exists, err := s.use(db)
	if _, refused := errors.AsType[refusedError](err); refused || err == nil && !exists {
		return names, nil
	} else if err != nil {
		return nil, err
	}
	commands := make([][][]byte, len(names))
	for i, name := range names {
		commands[i] = [][]byte{s.deadlineCommand(), []byte(name)}
	}
	replies, err := s.pipeline(commands)
	for i, r := range replies {
		if r.err != nil || r.Int == -2 {
			absent = append(absent, names[i])
		}
	}
	return absent, err
}

// scan returns one page of the keys in a database, and the cursor of the next.
func (s *server) scan(db int, cursor string) (names []string, next string, err error) {
	if exists, err := s.use(db); !exists {
		return nil, "0", err
	}
	page, err := s.do("SCAN", cursor, "COUNT", strconv.Itoa(maxBatch-maxBatch/10)) // a page may exceed its COUNT
	switch {
	case err != nil:
		return nil, "", err
	case page.err != nil || len(page.Elems) != 2:
		return nil, "", s.refuses("SCAN", cmp.Or[error](page.err, resp.ErrProtocol))
	}
	for _, name := range page.Elems[1].Elems {
		names = append(names, name.Text())
	}
	return names, page.Elems[0].Text(), nil
}

// databases returns the databases that may have keys. If INFO has no section for them, as on some managed services, it
// tries to select each.
func (s *server) databases() (list []int, err error) {
	info, err := s.do("INFO", "keyspace")
	if err != nil {
		return nil, err
	}
	if info.err == nil && strings.Contains(info.Text(), "# Keyspace") {
		for line := range strings.Lines(info.Text()) {
			var db int
			if _, err := fmt.Sscanf(line, "db%d:", &db); err == nil {
				list = append(list, db)
			}
		}
		return list, nil
	}
	for db := 0; db <= fsm.MaxDatabases; db++ {
		exists, err := s.use(db)
		if _, refused := errors.AsType[refusedError](err); refused {
			return append(list, db), nil // its scan reports the refusal
		} else if !exists {
			return list, err
		}
		list = append(list, db)
	}
	return list, nil
}
