package session

import (
	"context"
	"io"
	"time"
)

// A client must take a download at this rate, because the node keeps old data for it
// meanwhile. It may fall behind by downloadSlack.
const (
	downloadRate  = 128 << 10 // bytes a second
	downloadSlack = time.Minute
)

// cutSlowDownload is the reason for the log.
const cutSlowDownload = "Client closed: it reads its download too slowly."

// Download runs send like Block, with a writer for bytes that are no reply. They are the last
// that the client gets: with the first one, messages stop, and afterwards the connection is
// closed. A write fails when the client leaves or reads too slowly, and when the server begins
// to stop. Download returns send's error only if nothing was written, so that it can be the
// reply. The session must have a connection, and must not be within EXEC.
func (s *Session) Download(send func(ctx context.Context, w io.Writer) error) error {
	return s.download(send, s.in.readOn)
}

func (s *Session) download(send func(ctx context.Context, w io.Writer) error, hear hearing) (err error) {
	start := s.Now()
	d := &download{out: s.out, slack: downloadSlack, left: downloadSlack}
	s.blockAnd(func(ctx context.Context) {
		d.ctx = ctx
		defer d.end()
		err = send(ctx, d)
	}, hear)
	s.waited += s.Now().Sub(start)
	if !d.begun() {
		return err
	}
	s.Quit()
	return nil
}

// download is the writer of Download.
type download struct {
	ctx   context.Context
	out   *output
	slack time.Duration
	left  time.Duration // of the slack
	stop  func() bool   // after it, the end of ctx no longer closes the connection
}

func (d *download) begun() bool { return d.stop != nil }

func (d *download) end() {
	if d.begun() {
		d.stop()
	}
}

func (d *download) Write(b []byte) (int, error) {
	if err := d.ctx.Err(); err != nil {
		return 0, err
	}
	o := d.out
	if !d.begun() {
		o.mute()
		d.stop = context.AfterFunc(d.ctx, func() { o.conn.Close() }) // which ends a write that waits
	}
	o.wmu.Lock()
	defer o.wmu.Unlock()
	deadline := time.Now().Add(d.left + time.Duration(len(b))*time.Second/downloadRate)
	_ = o.conn.SetWriteDeadline(deadline)
	if err := o.send(b, cutSlowDownload); err != nil {
		return 0, err
	}
	d.left = min(d.slack, time.Until(deadline))
	return len(b), nil
}

// mute drops the messages that wait, and all later ones.
func (o *output) mute() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.over, o.pushes = true, nil
}
