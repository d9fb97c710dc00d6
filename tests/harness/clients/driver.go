//go:build linux

package clients

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
)

// pace is how long a driver rests after each write, on average.
const pace = 20 * time.Millisecond

// features are what every driver does first, and what it must get.
var features = []struct{ name, want string }{
	{"string", "héllo"}, {"hash", "v"}, {"list", "a b"}, {"set", "a"}, {"zset", "a 1.5"}, {"stream", "1-1 v"},
	{"pipeline", "1 2"}, {"transaction", "1 2"}, {"script", "7"}, {"pubsub", "hello"},
}

// driver is the process of one client in one mode.
type driver struct {
	Pair
	version string
	broken  error // why it never came to write

	cmd *exec.Cmd
	log string // the file with its standard error
	in  io.WriteCloser
	out *bufio.Scanner

	mu      sync.Mutex
	history history // guarded by mu
	stopped bool    // guarded by mu
}

// prefix begins its keys. All drivers use one slot, which the first master of a Redis Cluster has.
func (d *driver) prefix() string { return fmt.Sprintf("{b}%s:%s:", d.Client.Name, d.Mode) }

// start starts the process, and checks what its features gave.
func (d *driver) start(side *network.Side) (err error) {
	log, err := os.Create(d.log)
	if err != nil {
		return err
	}
	defer log.Close() // the child has its own
	d.cmd.Stderr = log
	if d.in, err = d.cmd.StdinPipe(); err != nil {
		return err
	}
	out, err := d.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	d.out = bufio.NewScanner(out)
	if err := side.Start(d.cmd); err != nil {
		return err
	}
	late := time.AfterFunc(proc.Patience, func() { out.Close() })
	defer late.Stop()
	said, last := map[string]string{}, "its start"
	for d.out.Scan() {
		name, value, _ := strings.Cut(d.out.Text(), " ")
		if name == "ready" {
			return checkFeatures(said, d.Client.lacks[d.Mode])
		}
		said[name], last = value, name
		d.version = said["version"]
	}
	return fmt.Errorf("the driver got no further than %s: %s", last, d.lastWords())
}

// checkFeatures compares what a driver said with what it must get.
func checkFeatures(said map[string]string, lacks string) error {
	var wrong []error
	for _, f := range features {
		if got := said[f.name]; got != f.want && f.name != lacks {
			wrong = append(wrong, fmt.Errorf("%s gave %q, not %q", f.name, got, f.want))
		}
	}
	return errors.Join(wrong...)
}

func (d *driver) lastWords() string { return (&proc.Process{LogPath: d.log}).LogTail(12) }

// write has the driver write 0, 1, 2 and so on, one at a time, until it is stopped.
func (d *driver) write() {
	for number := 0; ; number++ {
		fmt.Fprintln(d.in, number) // if the driver has ended, the next line finds out
		alive := d.out.Scan()
		a := answer{at: time.Now()}
		if !alive {
			a.err = "the program ended: " + d.lastWords()
		} else if line := d.out.Text(); line != "ok" {
			a.err = cmp.Or(strings.TrimPrefix(line, "error "), "an error without a text")
		}
		d.mu.Lock()
		if alive || !d.stopped {
			d.history = append(d.history, a)
		}
		d.mu.Unlock()
		if !alive {
			return
		}
		time.Sleep(pace/2 + rand.N(pace)) // or the server's batches bring all drivers into step
	}
}

// answers are those so far.
func (d *driver) answers() history {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.history
}

// stop ends the process. It does nothing if none runs.
func (d *driver) stop() {
	d.mu.Lock()
	again := d.stopped
	d.stopped = true
	d.mu.Unlock()
	if again || d.cmd.Process == nil {
		return
	}
	d.cmd.Process.Kill() // an error means that it has ended
	d.cmd.Wait()
}
