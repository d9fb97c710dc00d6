package load

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"
)

// streamTimeout is how long Stream and SetOnce wait for progress.
const streamTimeout = 5 * time.Minute

// Stream stores every key of a keyspace over one connection without waiting for replies, like
// redis-cli --pipe. The values are random, so they do not compress.
func Stream(ctx context.Context, addr string, over Keyspace) error {
	c, err := Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	sent := make(chan error, 1)
	go func() { sent <- c.sendAll(over) }()
	for i := 0; i < over.Keys && err == nil; i++ {
		err = c.Skip()
	}
	c.Close() // unblocks the sender after an error reply
	if sendErr := <-sent; err != nil {
		return errors.Join(err, sendErr)
	}
	return nil
}

func (c *Conn) sendAll(over Keyspace) error {
	var key []byte
	value, random := make([]byte, over.Size), rand.NewChaCha8([32]byte{})
	for i := range over.Keys {
		key = AppendKey(key, i)
		_, _ = random.Read(value) // never fails
		if c.Queue(wordSet, key, value); len(c.out) >= feedSize || i == over.Keys-1 {
			if err := errors.Join(c.Deadline(time.Now().Add(streamTimeout)), c.Flush()); err != nil {
				return err
			}
		}
	}
	return nil
}

// SetOnce stores one random value, and returns the time from sending its first byte to the reply.
func SetOnce(ctx context.Context, addr string, size int) (time.Duration, error) {
	c, err := Dial(ctx, addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	c.Queue(wordSet, AppendKey(nil, 0), value)
	start := time.Now()
	if err := errors.Join(c.Deadline(start.Add(streamTimeout)), c.Flush()); err != nil {
		return 0, err
	}
	err = c.Skip()
	return time.Since(start), err
}
