//go:build integration

package script

import (
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

type realRedis struct{ *realredis.Server }

func (r realRedis) Dial(string) (*Conn, error) { return Dial("unix", r.Socket) }

func (realRedis) Orderly() bool { return true }

// Play must report received data that the script does not mention.
func TestPlayShowsAll(t *testing.T) {
	p := Player{Server: realRedis{realredis.Followed.Run(t)}, Record: true}.begin(nil)
	defer p.close()
	for _, c := range []struct{ command, reply, more string }{
		{"a> BLPOP q 0", Waits, ""},
		{"b> RPUSH q x y", "(integer) 2", "\na<\n1) \"q\"\n2) \"x\"\n"},
		{"b> RPUSH q z", "(integer) 2", ""},
		{"b> CLIENT KILL ID {a}", "(integer) 1", "\na<\n(closed)\n"},
		{"a> CLIENT REPLY SKIP", Nothing, ""},
	} {
		st, err := ParseCommand(c.command)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := p.step(st); got != c.reply || err != nil {
			t.Errorf("%s: %s, %v, want %s", c.command, got, err, c.reply)
		}
		more, err := p.surplus(false)
		if text := string((&Script{Items: more}).Format()); text != c.more || err != nil {
			t.Errorf("%s: then %q, %v, want %q", c.command, text, err, c.more)
		}
	}
}
