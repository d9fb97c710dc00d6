package script

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp"
)

// Placeholders for a missing reply.
const (
	Waits   = "(waits)"
	Nothing = "(nothing)"
	Closed  = "(closed)"
)

const (
	// grace is how long to wait for unexpected data from a node.
	grace = 20 * time.Millisecond
	// minTimeout is the earliest that a blocked command can time out.
	minTimeout = 50 * time.Millisecond
)

// Server is the target of a live script.
type Server interface {
	// Dial connects the named client.
	Dial(name string) (*Conn, error)
	// Orderly reports whether a reply to one client proves that all other clients have been sent
	// the output of earlier commands, as in Redis.
	Orderly() bool
}

// Difference describes a reply that does not match the script.
type Difference struct {
	Step *Step // nil at the end of the script
	Got  string
	More []Item // instead of Got: unexpected data received before this step
}

func (d *Difference) String() string {
	if d.Step == nil || d.More != nil {
		where := "the end"
		if d.Step != nil {
			where = fmt.Sprintf("line %d, %s,", d.Step.Line, d.Step.Command)
		}
		return fmt.Sprintf("before %s more arrives than the script shows:\n%s", where, (&Script{Items: d.More}).Format())
	}
	return fmt.Sprintf("line %d: %s\ngot:\n%s\nwant:\n%s", d.Step.Line, d.Step.Command, d.Got, d.Step.Reply)
}

// Player plays live scripts.
type Player struct {
	Server Server
	// Record writes replies and other received data into the script.
	Record bool
	// Timeout bounds the wait for an expected reply. Zero means 30 s.
	Timeout time.Duration
}

// play is the state of a running script.
type play struct {
	Player
	script    *Script
	last      *Step // most recently played
	clients   map[string]*listener
	observers map[string]*Conn // keyed by server address
}

// listener is a client that may be waiting for a reply.
type listener struct {
	*Conn
	observer *Conn
	id       string    // ID in CLIENT LIST; empty until the client authenticates
	sent     time.Time // time of the last command
	early    []string  // received before the step that expects it
}

// Play plays a live script on empty databases and stops at the first difference.
func (player Player) Play(s *Script) (*Difference, error) {
	p := player.begin(s)
	defer p.close()
	if text, err := p.flush(); text != "OK" || err != nil {
		return &Difference{Step: &Step{Command: "FLUSHALL", Reply: "OK"}, Got: text}, err
	}
	for _, st := range s.Steps() {
		if !st.Receive {
			if d, err := p.complete(st); d != nil || err != nil {
				return d, err
			}
		}
		got, err := p.step(st)
		switch {
		case err != nil:
			return nil, fmt.Errorf("line %d: %s: %w", st.Line, st.Command, err)
		case st.Matches(got):
		case p.Record && st.Pattern == nil && !st.Until:
			st.Reply = got
		default:
			return &Difference{Step: st, Got: got}, nil
		}
		p.last = st
	}
	return p.complete(nil)
}

func (player Player) begin(s *Script) *play {
	if player.Timeout == 0 {
		player.Timeout = 30 * time.Second
	}
	return &play{Player: player, script: s, clients: map[string]*listener{}, observers: map[string]*Conn{}}
}

func (p *play) close() {
	for _, c := range p.clients {
		c.Close()
	}
	for _, c := range p.observers {
		c.Close()
	}
}

func (p *play) flush() (string, error) {
	o, err := p.observer("a")
	if err != nil {
		return "", err
	}
	v, err := o.Do(2, []string{"FLUSHALL"})
	return v.Text(), err
}

// complete checks, before each step and at the end, that the script accounts for all received data.
func (p *play) complete(next *Step) (*Difference, error) {
	more, err := p.surplus(next == nil)
	if len(more) == 0 || err != nil {
		return nil, err
	}
	if !p.Record {
		return &Difference{Step: next, Got: Closed, More: more}, nil
	}
	last := slices.IndexFunc(p.script.Items, func(it Item) bool { return it.Step == p.last })
	p.script.Items = slices.Insert(p.script.Items, last+1, more...)
	return nil, nil
}

// observer returns a second connection to the named client's server, used to query that client's
// state.
func (p *play) observer(name string) (*Conn, error) {
	c, err := p.Server.Dial(name)
	if err != nil {
		return nil, err
	}
	addr := c.raw.RemoteAddr().String()
	if known := p.observers[addr]; known != nil {
		c.Close()
		return known, nil
	}
	p.observers[addr] = c
	return c, nil
}

func (p *play) client(name string) (*listener, error) {
	if c := p.clients[name]; c != nil {
		return c, nil
	}
	o, err := p.observer(name)
	if err != nil {
		return nil, err
	}
	c, err := p.Server.Dial(name)
	if err != nil {
		return nil, err
	}
	v, err := c.do([]string{"CLIENT", "ID"})
	if err != nil {
		return nil, err
	}
	l := &listener{Conn: c, observer: o}
	if v.Kind == resp.KindInt {
		l.id = fmt.Sprint(v.Int)
	}
	p.clients[name] = l
	return l, nil
}

// step plays one step and returns what the client received, in redis-cli format.
func (p *play) step(st *Step) (string, error) {
	c, err := p.client(st.Client)
	if err != nil {
		return "", err
	}
	got := ""
	if st.Receive {
		got, err = p.receive(c, st)
	} else {
		got, err = p.run(c, st)
	}
	if got == Closed { // the next command reconnects
		c.Close()
		delete(p.clients, st.Client)
	}
	return got, err
}

// run sends a step's commands, repeating them if the step requires it.
func (p *play) run(c *listener, st *Step) (string, error) {
	commands, err := p.withIDs(st)
	if err == nil && st.Proto != 0 {
		err = c.setProto(st.Proto)
	}
	for end := time.Now().Add(p.Timeout); err == nil; time.Sleep(5 * time.Millisecond) {
		c.sent = time.Now()
		if err = c.write(commands...); err != nil {
			break
		}
		var got string
		if got, err = p.outcome(c, st); !st.Until || st.Matches(got) || time.Now().After(end) {
			return got, err
		}
	}
	return "", err
}

var idPlace = regexp.MustCompile(`^\{([a-z])\}$`)

// withIDs returns a step's commands with client IDs substituted for {a}, {b} and so on.
func (p *play) withIDs(st *Step) (commands [][]string, err error) {
	for _, args := range st.Commands() {
		args = slices.Clone(args)
		for i, arg := range args {
			if m := idPlace.FindStringSubmatch(arg); m != nil {
				c, err := p.client(m[1])
				if err != nil {
					return nil, err
				}
				args[i] = c.id
			}
		}
		commands = append(commands, args)
	}
	return commands, nil
}

// outcome returns a command's reply, or a placeholder if the client is blocked. The server must
// report the client as blocked three times, because it may serve the observer first.
func (p *play) outcome(c *listener, st *Step) (string, error) {
	for last, times := "", 0; ; {
		if c.arrived() {
			return p.arrival(c, st), nil
		}
		state, err := c.state()
		if err != nil {
			return "", err
		}
		if state != last {
			last, times = state, 0
		}
		if times++; times < 3 {
			continue
		}
		if p.certain(st, state, time.Since(c.sent)) {
			return state, nil
		}
		time.Sleep(time.Millisecond)
	}
}

// certain reports whether no reply will come. RaftKV gets extra time for a reply that the script
// expects.
func (p *play) certain(st *Step, state string, took time.Duration) bool {
	return p.Server.Orderly() || took > p.Timeout || st.Reply == state && (state == Waits || took > grace)
}

// state returns Waits if the client is blocked, and Nothing otherwise.
func (c *listener) state() (string, error) {
	if c.id == "" {
		return Nothing, nil
	}
	v, err := c.observer.do([]string{"CLIENT", "LIST", "ID", c.id})
	_, flags, _ := strings.Cut(v.Text(), " flags=")
	flags, _, _ = strings.Cut(flags, " ")
	if strings.Contains(flags, "b") {
		return Waits, err
	}
	return Nothing, err
}

// arrival reads a pending reply. A reply is acceptable even if the client should block, because a
// short timeout can expire on a busy machine.
func (p *play) arrival(c *listener, st *Step) string {
	got := p.next(c, st)
	if st.Reply == Waits && time.Since(c.sent) > minTimeout {
		c.early = append(c.early, got)
		return Waits
	}
	return got
}

// receive returns the next unsolicited message.
func (p *play) receive(c *listener, st *Step) (string, error) {
	if len(c.early) > 0 {
		got := c.early[0]
		c.early = c.early[1:]
		return got, nil
	}
	if st.Reply == Nothing {
		if err := p.settle(); err != nil || !c.arrived() {
			return Nothing, err
		}
	}
	return p.next(c, st), nil
}

// next reads one reply.
func (p *play) next(c *listener, st *Step) string {
	c.raw.Timeout = p.Timeout
	v, err := c.raw.Receive()
	c.raw.Timeout = ioTimeout
	var late interface{ Timeout() bool }
	switch {
	case err == nil:
		return st.Show(v)
	case errors.Is(err, resp.ErrProtocol):
		return err.Error()
	case errors.As(err, &late) && late.Timeout():
		return Nothing
	}
	return Closed
}

// settle waits for all output of the last command. Redis is single-threaded, so a reply to one
// client proves that the others have been served. RaftKV gets a grace period.
func (p *play) settle() error {
	if !p.Server.Orderly() {
		time.Sleep(grace)
		return nil
	}
	for _, o := range p.observers {
		for range 3 { // Redis closes connections and resumes their pending input one event loop iteration later
			if _, err := o.do([]string{"CLIENT", "LIST", "ID", "0"}); err != nil {
				return err
			}
		}
	}
	return nil
}

// surplus returns steps, each preceded by a blank line, for received data that the script does not
// account for.
func (p *play) surplus(end bool) (more []Item, err error) {
	if end || p.Server.Orderly() {
		if err := p.settle(); err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.clients)) {
		c := p.clients[name]
		for len(c.early) > 0 || c.arrived() {
			st := &Step{Client: name, Command: name + "<", Receive: true}
			if st.Reply, err = p.step(st); err != nil {
				return nil, err
			}
			more = append(more, Item{}, Item{Step: st})
			if st.Reply == Closed {
				break
			}
		}
	}
	return more, nil
}
