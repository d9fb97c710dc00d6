package wire

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"
)

// client is one member of a cohort during a run.
type client struct {
	cohort
	run     *run
	id      int
	subject string  // names the cohort in findings
	model   *script // has already generated all steps, so it holds the expected final data
	failed  bool    // the client failed, so its final data is unknown
}

func (c *client) script() iter.Seq[step] { return newScript(c.run.seed, c.id, c.cohort).all() }

// play runs the client's script. When it returns nil, all commands should have taken effect.
func (c *client) play() error {
	conn, err := c.run.connect(0, c.resp3)
	if err != nil {
		return err
	}
	defer conn.Close()
	switch c.behavior {
	case requestReply, sendsFirst:
		return c.pipeline(conn)
	case blocksFirst:
		return c.pipelineBehindPop(conn)
	case multiplexed:
		return conn.multiplex(c.script(), c.depth)
	case neverReads:
		// The connection stays open, because closing it with unread replies would reset it.
		if err := conn.send(c.script()); err != nil {
			return err
		}
		return c.awaitCheckpoints(context.Background(), conn)
	case repliesOff:
		return c.sendWithoutReplies(conn)
	case halfCloses:
		return c.halfClose(conn)
	case sendsSlowly:
		conn.writes = throttle{pace: c.pace}
	default:
		conn.reads = throttle{pace: c.pace}
	}
	return conn.duplex(
		func(<-chan struct{}) error { return conn.send(c.script()) },
		func(<-chan struct{}) error { return conn.receive(c.script()) })
}

func (c *client) pipeline(conn *conn) error {
	var steps []step
	for s := range c.script() {
		if steps = append(steps, s); len(steps) == c.depth {
			if err := conn.exchange(steps...); err != nil {
				return err
			}
			steps = steps[:0]
		}
	}
	return conn.exchange(steps...)
}

func (c *client) pipelineBehindPop(conn *conn) error {
	key := fmt.Sprint("gate:", c.id)
	steps := func(yield func(step) bool) {
		if yield(step{command(array(bulk([]byte(key)), bulk([]byte("open"))), "BLPOP", key, "0")}) {
			c.script()(yield)
		}
	}
	if err := conn.send(steps); err != nil {
		return err
	}
	if _, err := c.run.control("RPUSH", key, "open"); err != nil {
		return err
	}
	return conn.receive(steps)
}

func (c *client) sendWithoutReplies(conn *conn) error {
	off := slices.Values([]step{{command(reply{}, "CLIENT", "REPLY", "OFF")}})
	for _, steps := range []iter.Seq[step]{off, c.script()} {
		if err := conn.send(steps); err != nil {
			return err
		}
	}
	// The checkpoints only show progress here. The audit finds lost writes.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go c.awaitCheckpoints(ctx, conn)
	return conn.exchange(step{command(okReply, "CLIENT", "REPLY", "ON")})
}

// halfClose shuts down the sending side after the last command. Every command must take effect,
// even if the server then drops replies.
func (c *client) halfClose(conn *conn) error {
	err := conn.duplex(func(<-chan struct{}) error {
		if err := conn.send(c.script()); err != nil {
			return err
		}
		return conn.closeWrite()
	}, func(<-chan struct{}) error {
		err := conn.receive(c.script())
		if err != nil && kindOf(err) == disconnection {
			c.run.findings.add(c.subject, failf(missingReply, "%v", err))
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.awaitCheckpoints(context.Background(), conn)
}

// awaitCheckpoints polls the client's checkpoint until the last step has run or ctx ends.
func (c *client) awaitCheckpoints(ctx context.Context, conn *conn) error {
	watch, reached := conn.watch(), 0
	for delay := 10 * time.Millisecond; ctx.Err() == nil; delay = min(2*delay, stallCheckInterval/2) {
		got, err := c.run.control("GET", checkpointKey(c.id))
		if err != nil {
			return err
		}
		if n, _ := strconv.Atoi(string(got.Str)); n > reached { // null is 0
			reached = n
			c.run.progress.Add(1)
		}
		if reached == c.steps {
			break
		}
		if watch.stalled() {
			return fmt.Errorf("all %d steps were sent, but the last checkpoint is at step %d: %w", c.steps, reached, errStalled)
		}
		time.Sleep(delay)
	}
	return nil
}

// audit reads all the client's data on a new connection.
func (c *client) audit() error {
	conn, err := c.run.connect(0, false)
	if err != nil {
		return err
	}
	defer conn.Close()
	err = conn.duplex(
		func(<-chan struct{}) error { return conn.send(c.model.audit()) },
		func(<-chan struct{}) error { return conn.receive(c.model.audit()) })
	if err == nil {
		return nil
	}
	if kindOf(err) == wrongReply {
		return failf(missingWrite, "in the final data: %v", err)
	}
	return fmt.Errorf("reading the final data: %w", err)
}
