// Package rediscli is the part of redis-cli that health checks, backup jobs and a quick look at the
// data need. The binary runs it when it is called redis-cli or valkey-cli, as in the drop-in image.
// Output and exit status match redis-cli's, and an option that is not implemented is an error. The
// package knows nothing about RaftKV.
package rediscli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/request"
)

// IsClientName reports whether path names the client binary of Redis or Valkey.
func IsClientName(path string) bool {
	name := filepath.Base(path)
	return name == "redis-cli" || name == "valkey-cli"
}

// Process is the state of the client's process.
type Process struct {
	Args, Environ  []string // Args excludes the binary's name
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// InputIsTerminal enables the prompt. OutputIsTerminal selects formatted replies.
	InputIsTerminal, OutputIsTerminal bool
	Version                           string // the Redis version that --version prints
}

// client runs commands on one connection at a time.
type client struct {
	Process
	options
	conn *connection // nil until the first command, and after an I/O error
}

// Run runs the client and returns its exit status. As in redis-cli, an error reply is a failure only
// with -e.
func Run(p Process) int {
	c := &client{Process: p}
	defer c.disconnect()
	if err := c.run(); err != nil {
		if !errors.Is(err, errReported) {
			fmt.Fprintln(p.Stderr, err)
		}
		return 1
	}
	return 0
}

func (c *client) run() error {
	command, err := c.options.parse(c.Process)
	switch {
	case err != nil:
		return err
	case c.help:
		_, err = io.WriteString(c.Stdout, usage)
		return err
	case c.version:
		_, err = fmt.Fprintf(c.Stdout, "redis-cli %s (RaftKV)\n", c.Version)
		return err
	case c.scan:
		return c.scanKeys()
	case c.pipe:
		return c.pipeInput()
	case c.rdb != "":
		return c.saveRDB()
	case c.eval != "":
		command, err = evalCommand(c.eval, command)
	case len(command) == 0:
		return c.readCommands()
	case c.lastFromStdin:
		var last []byte
		last, err = io.ReadAll(io.LimitReader(c.Stdin, resp.MaxBulk+1)) // the server rejects a longer argument
		command = append(command, string(last))
	}
	for n := 0; err == nil && n != c.repeat; n++ {
		if n > 0 {
			time.Sleep(c.interval)
		}
		err = c.execute(command)
	}
	return err
}

// evalCommand returns the command for --eval FILE KEY... , ARG...
func evalCommand(path string, words []string) ([]string, error) {
	script, err := os.ReadFile(path)
	keys, args := words, []string(nil)
	if i := slices.Index(words, ","); i >= 0 {
		keys, args = words[:i], words[i+1:]
	}
	return slices.Concat([]string{"EVAL", string(script), strconv.Itoa(len(keys))}, keys, args), err
}

// readCommands executes each line of the standard input.
func (c *client) readCommands() error {
	if err := c.connect(); err != nil {
		return err
	}
	lines := bufio.NewScanner(c.Stdin)
	lines.Buffer(nil, resp.MaxBulk)
	for c.prompt(); lines.Scan(); c.prompt() {
		words, ok := request.SplitArgs(lines.Bytes())
		var command []string
		for _, word := range words {
			command = append(command, string(word))
		}
		switch {
		case !ok:
			fmt.Fprintln(c.Stdout, "Invalid argument(s)")
		case len(command) == 0:
		case is(command, "quit", "exit"):
			return nil
		default:
			if err := c.execute(command); err != nil && !c.InputIsTerminal {
				return err
			} else if err != nil {
				fmt.Fprintln(c.Stderr, err)
			}
		}
	}
	return lines.Err()
}

func (c *client) prompt() {
	if c.InputIsTerminal {
		_, addr := c.address()
		fmt.Fprintf(c.Stdout, "%s> ", addr)
	}
}

// execute runs a command and prints its reply, or all that follows if the command starts a stream.
func (c *client) execute(command []string) error {
	reply, err := c.do(command...)
	if is(command, "shutdown") && errors.Is(err, errClosed) {
		return nil
	}
	if err == nil && reply.Err() == nil && is(command, "select") && len(command) == 2 {
		c.db = command[1] // for the next connection
	}
	for ; err == nil; reply, err = c.receive() {
		if reply.Err() != nil && c.failOnError {
			return reply.Err()
		}
		if _, err := c.Stdout.Write(format(command, reply, c.raw)); err != nil {
			return err
		}
		if reply.Err() != nil || !is(command, "subscribe", "psubscribe", "ssubscribe", "monitor") {
			return nil
		}
	}
	return err
}

// scanKeys implements --scan.
func (c *client) scanKeys() error {
	for cursor := "0"; ; time.Sleep(c.interval) {
		reply, err := c.do("SCAN", cursor, "MATCH", c.pattern, "COUNT", c.count)
		switch {
		case err != nil:
			return err
		case len(reply.Elems) != 2:
			return fmt.Errorf("SCAN error: %s", reply.Str)
		}
		for _, key := range reply.Elems[1].Elems {
			if _, err := c.Stdout.Write(format(nil, key, c.raw)); err != nil {
				return err
			}
		}
		if cursor = reply.Elems[0].Text(); cursor == "0" {
			return nil
		}
	}
}

// is reports whether command starts with one of names, which are in lower case and may have two
// words.
func is(command []string, names ...string) bool {
	for n := 1; n <= min(2, len(command)); n++ {
		if slices.Contains(names, strings.ToLower(strings.Join(command[:n], " "))) {
			return true
		}
	}
	return false
}

// format renders the reply to command.
func format(command []string, reply resp.Value, raw bool) []byte {
	isReport := is(command, "info", "lolwut", "client list", "client info", "cluster info", "cluster nodes",
		"latency doctor", "latency graph", "memory doctor", "memory malloc-stats")
	switch {
	case isReport:
		return appendRaw(nil, reply)
	case raw:
		return append(appendRaw(nil, reply), '\n')
	}
	return []byte(resp.FormatCLI(reply) + "\n")
}

func appendRaw(b []byte, v resp.Value) []byte {
	switch v.Kind {
	case resp.KindError, resp.KindBulkError:
		return append(append(b, v.Str...), '\n')
	case resp.KindInt:
		return strconv.AppendInt(b, v.Int, 10)
	case resp.KindBool:
		return append(b, resp.FormatCLI(v)...)
	}
	for i, element := range v.Elems {
		if v.Kind == resp.KindMap && i%2 == 1 {
			b = append(b, ' ')
		} else if i > 0 {
			b = append(b, '\n')
		}
		b = appendRaw(b, element)
	}
	return append(b, v.Str...)
}
