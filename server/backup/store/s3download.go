package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

const (
	// stallTimeout is how long a download waits for its next bytes before it reconnects.
	stallTimeout = 30 * time.Second
	// maxResumes limits the consecutive attempts without progress. The delay between them starts at
	// resumeDelay and doubles.
	maxResumes  = 8
	resumeDelay = 100 * time.Millisecond
)

var (
	errStalled  = fmt.Errorf("the server sent nothing for %v", stallTimeout)
	errReplaced = errors.New("the object was replaced during the download")
)

// download reads one version of an object. Close may be called concurrently with Read.
type download struct {
	ctx          context.Context
	cancel       context.CancelFunc
	s            *S3
	name, etag   string
	size, offset int64

	body io.Reader          // nil while disconnected
	drop context.CancelFunc // ends the request that body belongs to
}

// connect requests the bytes from offset on.
func (d *download) connect() (info minio.ObjectInfo, err error) {
	var o minio.GetObjectOptions
	if d.offset > 0 {
		_ = o.SetRange(d.offset, 0) // any positive offset is valid
	}
	ctx, drop := context.WithCancel(d.ctx)
	d.drop = drop
	err = d.unlessStalled(func() error {
		if err := d.s.awaitCredentials(ctx); err != nil {
			return err
		}
		body, got, _, err := d.s.client.GetObject(ctx, d.s.bucket, d.s.path+d.name, o)
		if err == nil {
			d.body, info = body, got
			context.AfterFunc(ctx, func() { body.Close() })
		}
		return err
	})
	return info, err
}

// unlessStalled runs fn, and disconnects if it fails or takes too long.
func (d *download) unlessStalled(fn func() error) error {
	timer := time.AfterFunc(stallTimeout, d.drop)
	err := fn()
	if !timer.Stop() {
		err = errStalled
	}
	if err != nil {
		d.disconnect()
	}
	return err
}

func (d *download) disconnect() {
	d.drop()
	d.body = nil
}

func (d *download) Read(b []byte) (int, error) {
	for attempt := 0; d.offset != d.size; attempt++ {
		n, err := d.readOnce(b)
		if d.offset += int64(n); err == io.EOF && d.size < 0 { // the server did not state the size
			d.size = d.offset
			return n, io.EOF
		}
		if n > 0 || err == nil {
			return n, nil
		}
		if attempt == maxResumes || err == errReplaced || d.ctx.Err() != nil {
			// The cause is not wrapped, because io.ErrUnexpectedEOF would look like a truncated file.
			return 0, fmt.Errorf("the download failed after %d bytes: %v", d.offset, cmp.Or(d.ctx.Err(), err))
		}
		sleep.For(d.ctx, resumeDelay<<attempt)
	}
	return 0, io.EOF
}

func (d *download) readOnce(b []byte) (n int, err error) {
	if d.body == nil {
		info, err := d.connect()
		if err != nil {
			return 0, err
		}
		if info.ETag != d.etag || d.size >= 0 && info.Size != d.size-d.offset {
			d.disconnect()
			return 0, errReplaced
		}
	}
	err = d.unlessStalled(func() (err error) {
		n, err = d.body.Read(b)
		return err
	})
	return n, err
}

func (d *download) Seek(offset int64, whence int) (int64, error) {
	if offset += [...]int64{io.SeekStart: 0, io.SeekCurrent: d.offset, io.SeekEnd: d.size}[whence]; offset != d.offset {
		d.disconnect()
		d.offset = offset
	}
	return offset, nil
}

func (d *download) Close() error {
	d.cancel()
	return nil
}
