package compat

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/peer"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// exchange is one command with both replies.
type exchange struct {
	step
	player       *player
	ours, theirs []byte
	inner        []exchange // for EXEC, the commands that ran
	within       bool       // part of another exchange's inner
	after        []byte     // Redis's reply to the follow-up command
}

// player runs one sequence on both sides.
type player struct {
	*rig
	session session
	now     int64
	log     []exchange
	// multi is set if the next command is sent inside a transaction.
	multi bool
	// enlarged is set if a compact sorted set may have the large encoding in Redis, as after SORT.
	// shuffled is set if compact sets may be ordered differently. diverged is set if the rest of
	// the sequence must be ignored.
	enlarged, shuffled, diverged bool
	// putBack is set if a member popped by our SPOP was re-added, under the thresholds in force at
	// that time.
	putBack bool
	// timedFields is set if a hash may have had expiring fields.
	timedFields bool
	// polygonDistances is set if a sorted set may hold distances from the center of a polygon.
	polygonDistances bool
}

// play runs a sequence and returns the first difference, or nil.
func (r *rig) play(s *sequence) (*difference, error) {
	p := &player{rig: r, session: session{proto: s.proto}}
	if err := p.begin(); err != nil {
		return nil, err
	}
	for steps := s.steps; len(steps) > 0; {
		n := batchLen(steps)
		if d, err := p.runBatch(steps[:n], s.reload); d != nil || err != nil || p.diverged {
			return d, err
		}
		steps = steps[n:]
	}
	if !s.check {
		return nil, nil
	}
	return p.checkState()
}

// begin empties both sides.
func (p *player) begin() (err error) {
	for _, args := range [][][]byte{words("RESET"), words("HELLO", strconv.Itoa(p.session.proto)), words("FLUSHALL")} {
		if _, err := p.conn.Do(args); err != nil {
			return err
		}
	}
	if err := p.defaults(); err != nil {
		return err
	}
	p.ours, err = p.tiering.NewMachine()
	return err
}

// batchLen returns how many steps can be pipelined to Redis. A batch ends at a step whose reply
// triggers further commands.
func batchLen(steps []step) int {
	n := 0
	for n < len(steps) && n < 64 {
		n++
		if isScan(steps[n-1].args) || isAttempt(steps[n-1].args) {
			break
		}
	}
	return n
}

// runBatch runs steps in one pipeline.
func (p *player) runBatch(steps []step, reload int) (*difference, error) {
	p.now = max(p.now, time.Now().UnixMilli())
	forms := make([]form, len(steps))
	for i, st := range steps {
		var err error
		if forms[i], err = p.send(st); err != nil {
			return nil, err
		}
	}
	for i, st := range steps {
		if reload > 0 && len(p.log)%reload == reload-1 {
			if err := p.ours.Reload(); err != nil {
				return nil, err
			}
		}
		x := exchange{step: st, player: p}
		if err := p.exchange(&x, forms[i]); err != nil {
			return nil, fmt.Errorf("%w, at %.100q of %s", err, st.args, lines(steps))
		}
		p.log = append(p.log, x)
		switch verdict, name := x.compare(); {
		case verdict == diverged || p.diverged:
			p.diverged = true
			return nil, p.drain(forms[i+1:])
		case verdict == differs:
			d := &difference{name: name, ours: x.ours, theirs: x.theirs, log: p.log}
			return d, p.drain(forms[i+1:])
		}
	}
	return nil, nil
}

// lines formats steps as command lines, truncating long lines.
func lines(steps []step) (text string) {
	for _, st := range steps {
		line := commandLine(st.args)
		text += "\n" + line[:min(len(line), 200)]
	}
	return text
}

// drain reads and discards replies.
func (p *player) drain(forms []form) error {
	for _, f := range forms {
		if _, _, err := p.receive(f); err != nil {
			return err
		}
	}
	return nil
}

// exchange reads Redis's reply and runs the command on our side.
func (p *player) exchange(x *exchange, f form) (err error) {
	if x.theirs, x.after, err = p.receive(f); err != nil {
		return err
	}
	p.syncClock(x)
	var ran []entry.Command
	if f == wrapped {
		x.ours, err = p.runWrapped(x.args)
	} else {
		x.ours, ran, err = p.runOurs(x.args)
	}
	if err != nil {
		return err
	}
	if p.distort != nil {
		x.ours = p.distort(x.args, x.ours)
	}
	if f == followed && strings.EqualFold(string(x.args[0]), "PFCOUNT") && x.ours[0] == ':' {
		if key := string(x.args[1]); p.query("EXISTS", key).Int == 1 { // mirrors invalidateCount
			p.query("SETRANGE", key, "8", "\x00\x00\x00\x00\x00\x00\x00\x80")
		}
	}
	if p.ref == redis70 {
		if err := p.makeConsumers(x); err != nil {
			return err
		}
	}
	x.open(ran)
	p.count(x)
	p.shuffled = p.shuffled || has(x.args[:1], "SPOP") || has(x.args[:1], "CONFIG")
	p.polygonDistances = p.polygonDistances || has(x.args, "BYPOLYGON") && has(x.args, "STOREDIST")
	p.timedFields = p.timedFields || timesFields(x.args)
	p.enlarged = p.enlarged || strings.HasPrefix(strings.ToUpper(string(x.args[0])), "SORT") || p.ref != redis70 && offersLong(x.args)
	if strings.EqualFold(string(x.args[0]), "DUMP") && len(x.theirs) > 0 && x.theirs[0] == '$' && x.ours[0] == '$' {
		p.keepDump(x.ours)
		p.keepDump(x.theirs)
	}
	return nil
}

// open splits an EXEC reply into inner exchanges, if both sides have one reply per command.
func (x *exchange) open(ran []entry.Command) {
	ours, ok := realredis.Elements(x.ours)
	theirs, ok2 := realredis.Elements(x.theirs)
	if len(ran) == 0 || !ok || !ok2 || len(ours) != len(ran) || len(theirs) != len(ran) {
		return
	}
	for i := range ran {
		x.inner = append(x.inner, exchange{step: step{args: ran[i].Args}, player: x.player, ours: ours[i], theirs: theirs[i], within: true})
	}
}

// keepDump gives the generator a payload for RESTORE.
func (p *player) keepDump(reply []byte) {
	const maxDumps, longest = 64, 4096
	v, err := resp.Parse(reply)
	if err != nil || v.Kind != resp.KindBulk || len(v.Str) > longest {
		return
	}
	if g := p.gen; len(g.Dumps) < maxDumps {
		g.Dumps = append(g.Dumps, v.Str)
	} else {
		g.Dumps[p.result.Commands%maxDumps] = v.Str
	}
}

func (p *player) count(x *exchange) {
	if x.check {
		p.result.Checks++
		return
	}
	p.result.Commands++
	p.result.ByProto[p.session.proto]++
	p.result.Queued += len(x.inner)
	if !x.within && p.session.multi {
		return
	}
	p.succeeded(x)
	for i := range x.inner {
		p.succeeded(&x.inner[i])
	}
}

func (p *player) succeeded(x *exchange) {
	if len(x.theirs) > 0 && x.theirs[0] != '-' {
		p.result.Ran[fullName(p.rig, x.args)]++
	}
}

// form is how a step is sent.
type form int

const (
	alone form = iota
	wrapped
	followed
)

func (p *player) send(st step) (form, error) {
	switch strings.ToUpper(string(st.args[0])) {
	case "MULTI":
		p.multi = true
	case "EXEC", "DISCARD":
		p.multi = false
	}
	after := followUp(st.args)
	list, f := [][][]byte{st.args}, alone
	switch {
	case p.multi:
	case st.blocking:
		list, f = [][][]byte{words("MULTI"), st.args, words("EXEC")}, wrapped
	case after != nil:
		list, f = append(list, after), followed
	}
	for _, args := range list {
		if err := p.conn.Send(args...); err != nil {
			return f, err
		}
	}
	return f, nil
}

func (p *player) receive(f form) (reply, after []byte, err error) {
	reply, err = p.conn.Receive()
	if err != nil || f == alone {
		return reply, nil, err
	}
	second, err := p.conn.Receive()
	if err != nil || f == followed {
		return reply, second, err
	}
	third, err := p.conn.Receive()
	return unwrapped(second, third), nil, err
}

// unwrapped extracts the reply of a command that was wrapped in its own transaction.
func unwrapped(queued, exec []byte) []byte {
	if string(queued) != replyQueued {
		return queued
	}
	return bytes.TrimPrefix(exec, []byte("*1\r\n"))
}

// runWrapped runs a command in its own transaction on our side.
func (p *player) runWrapped(args [][]byte) ([]byte, error) {
	var replies [3][]byte
	for i, line := range [][][]byte{words("MULTI"), args, words("EXEC")} {
		var err error
		if replies[i], _, err = p.runOurs(line); err != nil {
			return nil, err
		}
	}
	return unwrapped(replies[1], replies[2]), nil
}

// invalidateCount marks a HyperLogLog's cached count as stale. Redis's PFCOUNT stores its result in
// the value and ours does not. Both sides are marked, because SETRANGE may have overwritten the
// cache.
const invalidateCount = `local n = redis.pcall('PFCOUNT', KEYS[1])
if type(n) == 'number' and redis.call('EXISTS', KEYS[1]) == 1 then
	redis.call('SETRANGE', KEYS[1], 8, '\0\0\0\0\0\0\0\128')
end
return 1`

// followUp returns a command to send to Redis after args, for its effect or to reveal state that
// the reply omits. It returns nil for most commands.
func followUp(args [][]byte) [][]byte {
	switch strings.ToUpper(string(args[0])) {
	case "PFCOUNT":
		if len(args) == 2 {
			return append(words("EVAL", invalidateCount, "1"), args[1])
		}
	case "SORT":
		if at := lastWord(args, "STORE"); at > 0 && at+1 < len(args) && sortsByTexts(args) {
			return append(append(words("LRANGE"), args[at+1]), words("0", "-1")...)
		}
	}
	return nil
}

// lastWord returns the last index of word in args, or -1.
func lastWord(args [][]byte, word string) int {
	for i := len(args) - 1; i >= 0; i-- {
		if strings.EqualFold(string(args[i]), word) {
			return i
		}
	}
	return -1
}

// query runs a command on our side, in RESP3.
func (p *player) query(list ...string) resp.Value {
	raw, err := p.ours.Do(peer.Call{Proto: 3, DB: p.session.db, Now: p.now, Args: words(list...)})
	if err == nil {
		var v resp.Value
		if v, err = resp.Parse(raw); err == nil {
			return v
		}
	}
	return resp.Value{Kind: resp.KindError, Str: []byte(err.Error())}
}

// syncClock sets our clock to the time that Redis used for a stream ID.
func (p *player) syncClock(x *exchange) {
	if !strings.EqualFold(string(x.args[0]), "XADD") || len(x.theirs) == 0 || x.theirs[0] != '$' {
		return
	}
	_, text, _ := bytes.Cut(x.theirs, []byte("\r\n"))
	ms, _, _ := bytes.Cut(text, []byte("-"))
	const minute = 60_000
	if at, err := strconv.ParseInt(string(ms), 10, 64); err == nil && at >= p.now && at < p.now+minute {
		p.now = at
	}
}

// valueChecks lists, by type, the commands that read a whole value.
var valueChecks = map[string][][]string{
	"string": {{"GET", ""}},
	"hash":   {{"HGETALL", ""}},
	"list":   {{"LRANGE", "", "0", "-1"}},
	"set":    {{"SMEMBERS", ""}},
	"zset":   {{"ZRANGE", "", "0", "-1", "WITHSCORES"}},
	"stream": {{"XRANGE", "", "-", "+"}, {"XINFO", "STREAM", "", "FULL"}},
}

// checkState compares all keys and values.
func (p *player) checkState() (*difference, error) {
	for _, db := range []string{"0", "1"} {
		var steps []step
		look := func(list ...string) { steps = append(steps, step{args: words(list...), check: true}) }
		if p.multi {
			look("DISCARD")
		}
		look("SELECT", db)
		n, _ := strconv.Atoi(db)
		for _, key := range gen.Keys() {
			look("TYPE", key)
			kind := p.typeOf(n, key)
			if kind == "none" {
				continue
			}
			for _, line := range append(valueChecks[kind], []string{"OBJECT", "ENCODING", ""}, []string{"PEXPIRETIME", ""}, []string{"DUMP", ""}) {
				line = slices.Clone(line)
				line[slices.Index(line, "")] = key
				look(line...)
			}
		}
		look("KEYS", "*")
		for len(steps) > 0 {
			n := batchLen(steps)
			if d, err := p.runBatch(steps[:n], 0); d != nil || err != nil || p.diverged {
				return d, err
			}
			steps = steps[n:]
		}
	}
	return nil, nil
}

func (p *player) typeOf(db int, key string) string {
	before := p.session.db
	defer func() { p.session.db = before }()
	p.session.db = db
	return p.query("TYPE", key).Text()
}

// writes reports whether the named command may change the keyspace.
func (r *rig) writes(name string) bool {
	i := slices.IndexFunc(r.specs, func(c spec.Command) bool { return c.FullName() == name })
	return i < 0 || r.specs[i].Kind != spec.Read
}

// fullName returns a command's name in the format of spec.Command.FullName.
func fullName(r *rig, args [][]byte) string {
	name := strings.ToUpper(string(args[0]))
	for i := range r.specs {
		if r.specs[i].Name == name && len(r.specs[i].Subcommands) > 0 && len(args) > 1 {
			return strings.ToLower(name + "|" + string(args[1]))
		}
	}
	return strings.ToLower(name)
}
