package rediscli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/umask"
)

// saveRDB implements --rdb. It replaces a regular file only once the download is complete.
func (c *client) saveRDB() error {
	if c.rdb == "-" {
		return c.download(c.Stdout)
	}
	if info, err := os.Lstat(c.rdb); err == nil && !info.Mode().IsRegular() { // such as /dev/stdout
		file, err := os.OpenFile(c.rdb, os.O_WRONLY|os.O_TRUNC, 0)
		if err != nil {
			return err
		}
		return errors.Join(c.download(file), file.Close())
	}
	file, err := os.CreateTemp(filepath.Dir(c.rdb), ".download-")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	if err := errors.Join(c.download(file), umask.Chmod(file.Name(), 0o644), file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), c.rdb)
}

// download requests a full synchronization and copies its RDB file to out.
func (c *client) download(out io.Writer) error {
	for _, option := range [][2]string{{"capa", "eof"}, {"rdb-only", "1"}} {
		if _, err := c.do("REPLCONF", option[0], option[1]); err != nil { // SYNC works without them too
			return err
		}
	}
	if err := c.send("SYNC"); err != nil {
		return err
	}
	header := ""
	for header == "" { // the server sends empty lines while it prepares the file
		line, err := c.conn.in.ReadSlice('\n')
		if err != nil {
			return c.checkIO(err)
		}
		header = strings.TrimSpace(string(line))
	}
	size, err := strconv.ParseInt(strings.TrimPrefix(header, "$"), 10, 64)
	if mark, ok := strings.CutPrefix(header, "$EOF:"); ok {
		err = copyUntil(out, c.conn.in, []byte(mark))
	} else if err == nil {
		_, err = io.CopyN(out, c.conn.in, size)
	} else {
		return fmt.Errorf("SYNC with master failed: %s", header)
	}
	if err == nil {
		fmt.Fprintln(c.Stderr, "Transfer finished with success.")
	}
	return c.checkIO(err)
}

// copyUntil copies the data that precedes mark.
func copyUntil(out io.Writer, in *bufio.Reader, mark []byte) error {
	for {
		if _, err := in.Peek(len(mark)); err != nil {
			return err
		}
		data, _ := in.Peek(in.Buffered())
		if before, _, ok := bytes.Cut(data, mark); ok {
			_, err := out.Write(before)
			return err
		}
		n, err := out.Write(data[:len(data)-len(mark)+1]) // the rest may be the start of mark
		if err != nil {
			return err
		}
		_, _ = in.Discard(n) // cannot fail: the bytes are buffered
	}
}
