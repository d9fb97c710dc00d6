package export

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"time"
)

// The two ways in which Redis sends an RDB file.

// randomID returns 40 hex digits, as clients expect of a mark and of a replication id.
func randomID() string {
	var random [20]byte
	_, _ = rand.Read(random[:]) // never fails
	return hex.EncodeToString(random[:])
}

// sendMarked sends a file between two copies of a random mark.
func sendMarked(w io.Writer, file io.WriterTo) error {
	mark := randomID()
	if _, err := io.WriteString(w, "$EOF:"+mark+"\r\n"); err != nil {
		return err
	}
	if _, err := file.WriteTo(w); err != nil {
		return err
	}
	_, err := io.WriteString(w, mark)
	return err
}

// sendSized sends a file after its length. To learn that, it makes the file twice, which needs
// neither memory nor room on the disk.
func sendSized(k *keepAlive, file io.WriterTo) error {
	size, err := file.WriteTo(k)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(k.w, "$%d\r\n", size); err != nil {
		return err
	}
	_, err = file.WriteTo(k.w)
	return err
}

// keepAlive drops what it is given. Meanwhile it sends the client a newline each second, as
// Redis does while it makes the file.
type keepAlive struct {
	ctx  context.Context
	w    io.Writer
	now  func() time.Time
	last time.Time
}

func (k *keepAlive) Write(b []byte) (int, error) {
	if now := k.now(); now.Sub(k.last) >= time.Second {
		k.last = now
		if _, err := io.WriteString(k.w, "\n"); err != nil {
			return 0, err
		}
	}
	return len(b), k.ctx.Err()
}
