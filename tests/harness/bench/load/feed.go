package load

import (
	"context"
	"errors"
	"iter"
	"strconv"
	"time"
)

// Feed pipelines commands to a database over one connection and stops at the first error reply.
// Array replies are not supported.
func Feed(ctx context.Context, addr string, db int, commands iter.Seq[[]string]) error {
	c, err := Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	queued := 0
	flush := func() error {
		err := errors.Join(ctx.Err(), c.Deadline(time.Now().Add(replyTimeout)), c.Flush())
		for ; queued > 0 && err == nil; queued-- {
			err = c.Skip()
		}
		return err
	}
	c.Queue([]byte("SELECT"), []byte(strconv.Itoa(db)))
	queued++
	for command := range commands {
		words := make([][]byte, len(command))
		for i, word := range command {
			words[i] = []byte(word)
		}
		c.Queue(words...)
		if queued++; len(c.out) >= feedSize {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return flush()
}

// feedSize is the approximate number of bytes in flight. It must fit in the socket buffers, because
// replies are read only after the whole pipeline is sent.
const feedSize = 256 << 10
