package scripts

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/script"
	"github.com/raftkv/raftkv/tests/support/peer"
)

// machine is a Machine with a log of its own and a simulated clock.
type machine struct {
	noFaults
	*peer.Machine
	now  time.Time
	tick time.Duration // clock advance per command
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	m, err := peer.NewMachine()
	if err != nil {
		t.Fatal(err)
	}
	return &machine{Machine: m, now: time.Now()}
}

// between speeds up the clock during a step that waits for an expiry.
func (m *machine) between(_ *testing.T, st *script.Step) {
	m.tick = time.Millisecond
	if st.Until {
		m.tick = 20 * time.Millisecond
	}
}

func (m *machine) open() (client, error) { return &machineClient{machine: m}, nil }

func (m *machine) Dial(string) (*script.Conn, error) {
	return nil, errors.New("a Machine has no connections")
}

// machineClient is a client of a Machine. Its only state is the selected database.
type machineClient struct {
	*machine
	db int
}

func (c *machineClient) Close() {}

func (c *machineClient) Do(proto int, args []string) (resp.Value, error) {
	raw := make([][]byte, len(args))
	for i, a := range args {
		raw[i] = []byte(a)
	}
	if strings.EqualFold(args[0], "SELECT") && len(args) == 2 {
		if n, err := strconv.Atoi(args[1]); err == nil && n >= 0 && n < 16 {
			c.db = n
			return resp.Value{Kind: resp.KindSimple, Str: []byte("OK")}, nil
		}
	}
	c.now = c.now.Add(c.tick)
	reply, err := c.Machine.Do(peer.Call{Proto: proto, DB: c.db, Now: c.now.UnixMilli(), Args: raw})
	if err != nil {
		return resp.Value{}, err
	}
	return resp.Parse(reply)
}

func TestMachine(t *testing.T) {
	t.Parallel()
	for _, s := range corpus(t) {
		if needsServer(s) {
			continue
		}
		t.Run(s.Path, func(t *testing.T) { play(t, newMachine(t), s, never) })
	}
}
