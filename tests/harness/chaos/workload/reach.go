//go:build linux

package workload

import (
	"context"
	"fmt"
	"strconv"
)

// MessagesArrive returns nil if a message published at any side's node reaches a subscriber at
// every side's node before ctx is done. The history does not contain it.
func MessagesArrive(ctx context.Context, places []Place) error {
	subscribers, publishers := make([]*wire, len(places)), make([]*wire, len(places))
	for i, p := range places {
		for _, w := range []**wire{&subscribers[i], &publishers[i]} {
			var err error
			if *w, err = openWire(ctx, p, Follower); err != nil {
				return err
			}
			defer (*w).close()
		}
		if err := subscribers[i].send("SUBSCRIBE", "probe"); err != nil {
			return err
		}
		if _, err := subscribers[i].next(ctx); err != nil {
			return err
		}
	}
	for i, w := range publishers {
		if err := w.send("PUBLISH", "probe", strconv.Itoa(i)); err != nil {
			return err
		}
		if _, err := w.next(ctx); err != nil {
			return err
		}
	}
	for i, w := range subscribers {
		for missing := len(places); missing > 0; missing-- {
			if _, err := w.next(ctx); err != nil {
				return fmt.Errorf("the subscriber at %s lacks %d of %d messages: %w", places[i].Names[places[i].Own], missing, len(places), err)
			}
		}
	}
	return nil
}

// next returns the next reply or message. An error reply is returned as an error.
func (w *wire) next(ctx context.Context) (any, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case f, open := <-w.frames:
		if !open {
			return nil, errClosed
		}
		err, _ := f.reply.(error)
		return f.reply, err
	}
}
