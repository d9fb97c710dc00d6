//go:build linux

package workload

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// MessagesArrive returns nil if a message published at any side's node reaches a subscriber at
// every side's node before ctx is done. The history does not contain it.
func MessagesArrive(ctx context.Context, places []Place) error {
	subscribers, err := sendEverywhere(ctx, places, "SUBSCRIBE", "probe")
	defer closeAll(subscribers)
	if err != nil {
		return err
	}
	publishers, err := sendEverywhere(ctx, places, "PUBLISH", "probe", "")
	defer closeAll(publishers)
	if err != nil {
		return err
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

// sendEverywhere runs a command at every side's node concurrently, and returns the open connections.
func sendEverywhere(ctx context.Context, places []Place, command ...string) ([]*wire, error) {
	wires, errs := make([]*wire, len(places)), make([]error, len(places))
	var sending sync.WaitGroup
	for i, p := range places {
		sending.Go(func() {
			if wires[i], errs[i] = openWire(ctx, p, Follower); errs[i] == nil {
				a, _ := wires[i].exchange(ctx, [][]string{command})
				errs[i] = a.err
			}
		})
	}
	sending.Wait()
	return wires, errors.Join(errs...)
}

func closeAll(wires []*wire) {
	for _, w := range wires {
		if w != nil {
			w.close()
		}
	}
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
