package conn

import (
	"context"
	"errors"
	"os"
	"time"
)

// A download keeps a snapshot of the data in memory, so the client must sustain this many bytes per second.
const minDownloadRate = 128 << 10

// A Download streams raw bytes to a client. Its first Write permanently stops push messages.
type Download struct {
	ctx      context.Context
	w        *Writer
	maxSlack time.Duration
	slack    time.Duration // how much further the client may fall behind
	stop     func() bool   // detaches from ctx; nil before the first Write
}

// NewDownload returns a Download to w's client. The client may fall behind the minimum rate by at most slack. Once
// the Download has started, canceling ctx closes the connection. The caller must call Close.
func NewDownload(ctx context.Context, w *Writer, slack time.Duration) *Download {
	return &Download{ctx: ctx, w: w, maxSlack: slack, slack: slack}
}

// Write implements io.Writer. It disconnects a client that reads too slowly.
func (d *Download) Write(b []byte) (int, error) {
	if err := d.ctx.Err(); err != nil {
		return 0, err
	}
	w := d.w
	if !d.Started() {
		w.mu.Lock()
		w.muted, w.try, w.limits = true, nil, noLimits // the stream waits for the client instead of queueing
		w.dropLocked(&w.held)
		w.mu.Unlock()
		d.stop = context.AfterFunc(d.ctx, func() { w.nc.Close() }) // interrupts a blocked write
	}
	deadline := time.Now().Add(d.slack + time.Duration(len(b))*time.Second/minDownloadRate)
	_ = w.nc.SetWriteDeadline(deadline)
	if _, err := w.replySink.Write(b); errors.Is(err, os.ErrDeadlineExceeded) {
		w.reportSlow(reasonSlowDownload)
		w.nc.Close()
		return 0, errSlowClient
	} else if err != nil {
		return 0, err
	}
	d.slack = min(d.maxSlack, time.Until(deadline))
	return len(b), nil
}

// Started reports whether any bytes may have been sent.
func (d *Download) Started() bool { return d.stop != nil }

// Close detaches the Download from its context. It does not close the connection.
func (d *Download) Close() {
	if d.Started() {
		d.stop()
	}
}
