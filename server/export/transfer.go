package export

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"time"
)

// This file implements Redis's two framings of an RDB transfer.

// randomID returns 40 random hex digits, the format of EOF markers and replication IDs.
func randomID() string {
	var random [20]byte
	_, _ = rand.Read(random[:]) // never fails
	return hex.EncodeToString(random[:])
}

// sendWithEOFMarker sends file between two copies of a random EOF marker.
func sendWithEOFMarker(w io.Writer, file io.WriterTo) error {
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

// sendWithLength sends file with a length prefix. It encodes the file twice, first to measure it, so it
// needs neither memory nor disk space.
func sendWithLength(k *keepAlive, file io.WriterTo) error {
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

// keepAlive discards its input and sends the client a newline every second, as Redis does while
// preparing an RDB file.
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
