package export

import (
	"context"
	"sort"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
)

// This file finds out what a replica lacks. See DESIGN.md for how a probe gets its answer.

// probeScript touches its key if the command in ARGV fails, or if COMMAND INFO does not know the name.
const probeScript = `local r = redis.pcall(unpack(ARGV))
if r.err or r[1] == false then redis.call('set', KEYS[1], '') redis.call('del', KEYS[1]) end`

// probeAcks is the number of ACKs that mean yes. A replica also sends one every second, but it
// times out before it has sent this many.
const probeAcks = 100

// probe counts the ACKs that a replica sends from within one transaction of its stream.
type probe struct {
	start, end int64 // the offsets before MULTI and after EXEC
	acks       int
	answer     chan bool // buffered
}

// hear counts an ACK, and reports whether the probe has ended.
func (p *probe) hear(offset int64) (ended bool) {
	if offset >= p.end {
		p.answer <- p.acks >= probeAcks
		return true
	}
	if offset >= p.start {
		p.acks++
	}
	return false
}

// needsProbe reports whether the replica must be examined before it gets c. A probe cannot run inside a
// transaction, so it precedes the first one. The number of databases may grow.
func (s *sender) needsProbe(c *backlog.Change) bool {
	isRedis := s.requested != nil && s.EOF && s.Psync2 && !s.Modules // other tools would pass a probe on
	if !isRedis || s.stream.inStep || s.probedDatabases == s.x.machine.Databases() {
		return false
	}
	d := s.stream.dialect
	if len(c.Keys) == 0 && d.sendsIndexes() && types.IsIndexCommand(commandName(c.RESP)) {
		return true
	}
	return c.Begins || highestDB(c) > 0 || len(c.Keys) > 0 && d.moduleTypes().Contains(c.Type)
}

// examine sets the stream's limits. If the connection breaks meanwhile, the stream can be resumed,
// and the next connection is examined again.
func (s *sender) examine(ctx context.Context) (err error) {
	s.probing = true
	defer func() { s.probing = false }()
	succeeds := func(command ...string) (yes bool) {
		if err == nil {
			yes, err = s.ask(ctx, command)
		}
		return yes
	}
	lacksDB := func(db int) bool { return !succeeds("select", strconv.Itoa(db)) }
	var found limits
	s.probedDatabases = s.x.machine.Databases()
	if last := s.probedDatabases - 1; lacksDB(last) {
		if found.databases = sort.Search(last, lacksDB); found.databases == 0 && err == nil {
			s.Log.Warn("cannot check the databases and modules of this replica, because it does not answer as Redis does")
			return nil
		}
	}
	claimed := s.stream.dialect.moduleTypes()
	for _, row := range types.Table().Rows() {
		if id := backlog.Type(row.ID); claimed.Contains(id) && !succeeds("command", "info", row.Commands[0].Name) {
			found.types = found.types.With(id)
		}
	}
	found.noSearch = s.stream.dialect.sendsIndexes() && !succeeds("command", "info", "FT.CREATE")
	if err == nil {
		s.x.mu.Lock()
		s.x.setLimitsLocked(s.stream, found)
		s.x.mu.Unlock()
	}
	return err
}

// ask reports whether a read-only command succeeds on the replica.
func (s *sender) ask(ctx context.Context, command []string) (bool, error) {
	key := "raftkv-probe-" + s.stream.id
	s.appendCommand("WATCH", key)
	s.appendCommand(append([]string{"EVAL", probeScript, "1", key}, command...)...)
	p := &probe{start: s.end, answer: make(chan bool, 1)}
	s.appendRaw(respMulti + strings.Repeat(respGetAck, probeAcks) + respExec)
	p.end = s.end
	s.appendRaw(respGetAck)
	s.x.mu.Lock()
	s.probe = p
	s.x.mu.Unlock()
	if err := s.flush(); err != nil {
		return false, err
	}
	select {
	case yes := <-p.answer:
		return yes, nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

func (s *sender) appendCommand(words ...string) {
	w := resp.NewWriter(2, nil)
	w.Array(len(words))
	for _, word := range words {
		w.BulkString(word)
	}
	s.appendRaw(string(w.Bytes()))
}
