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

	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// pace is the mean delay between a driver's writes.
const pace = 20 * time.Millisecond

// trialTag puts all drivers of a Trial into one slot, which the first master of a Redis Cluster owns.
const trialTag = "{b}"

// features lists the checks that every driver runs first, with their expected results.
var features = []struct{ name, want string }{
	{"string", "héllo"}, {"hash", "v"}, {"list", "a b"}, {"set", "a"}, {"zset", "a 1.5"}, {"stream", "1-1 v"},
	{"pipeline", "1 2"}, {"transaction", "1 2"}, {"script", "7"}, {"pubsub", "hello"},
}

// driver is the process of one client in one mode.
type driver struct {
	Pair
	tag     string // the hash tag of its keys
	version string
	broken  error // why it never started writing

	cmd *exec.Cmd
	log string // the file with its standard error
	in  io.WriteCloser
	out *bufio.Scanner

	mu      sync.Mutex
	history history // guarded by mu
	stopped bool    // guarded by mu
}

// prefix returns the driver's key prefix.
func (d *driver) prefix() string { return fmt.Sprintf("%s%s:%s:", d.tag, d.Client.Name, d.Mode) }

// start starts the process and verifies its feature checks.
func (d *driver) start(side *network.Side) (err error) {
	log, err := os.Create(d.log)
	if err != nil {
		return err
	}
	defer log.Close() // the child has its own descriptor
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
	late := time.AfterFunc(proc.Timeout, func() { out.Close() })
	defer late.Stop()
	said, last := map[string]string{}, "its start"
	for d.out.Scan() {
		late.Reset(proc.Timeout)
		name, value, _ := strings.Cut(d.out.Text(), " ")
		if name == "ready" && d.Client.framework {
			return nil
		} else if name == "ready" {
			return checkFeatures(said, d.Client.lacks[d.Mode])
		}
		said[name], last = value, name
		d.version = said["version"]
	}
	return fmt.Errorf("the driver stopped at %s: %s", last, d.logTail())
}

// checkFeatures compares a driver's output with the expected results.
func checkFeatures(said map[string]string, lacks string) error {
	var wrong []error
	for _, f := range features {
		if got := said[f.name]; got != f.want && f.name != lacks {
			wrong = append(wrong, fmt.Errorf("%s gave %q, not %q", f.name, got, f.want))
		}
	}
	return errors.Join(wrong...)
}

func (d *driver) logTail() string { return (&proc.Process{LogPath: d.log}).LogTail(12) }

// write makes the driver write 0, 1, 2 and so on, one at a time, until stopped.
func (d *driver) write() {
	for number := 0; ; number++ {
		fmt.Fprintln(d.in, number) // the next read detects an exited driver
		alive := d.out.Scan()
		a := answer{at: time.Now()}
		if !alive {
			a.err = "the program ended: " + d.logTail()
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
		time.Sleep(pace/2 + rand.N(pace)) // jitter keeps the server's batching from synchronizing the drivers
	}
}

// answers returns the results so far.
func (d *driver) answers() history {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.history
}

// stop kills the process if it is running.
func (d *driver) stop() {
	d.mu.Lock()
	again := d.stopped
	d.stopped = true
	d.mu.Unlock()
	if again || d.cmd.Process == nil {
		return
	}
	d.cmd.Process.Kill() // fails only if the process has already exited
	d.cmd.Wait()
}
