package spool

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"uuid"
)

// File is a complete spool file. It reads the state, which is decrypted if necessary.
type File struct {
	*io.SectionReader
	disk *os.File
}

// write creates a spool file with what fill writes. After an error the file is gone.
func (sp *Spools) write(fill func(io.Writer) error) (*File, error) {
	name := strings.Replace(Pattern, "*", uuid.NewV4().String(), 1)
	disk, err := sp.cfg.Dir.Root().OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	file := &File{disk: disk}
	b := bufio.NewWriterSize(checkedWriter{sp.cfg.Ctx, sp.cfg.Spare, syncingWriter{disk}}, MaxPart)
	if err = sp.encrypt(b, fill); err == nil {
		err = b.Flush()
	}
	if err == nil {
		file.SectionReader, err = sp.content(disk)
	}
	if err != nil {
		sp.Remove(file)
		return nil, err
	}
	return file, nil
}

// encrypt passes to w what fill writes, encrypted if the spools are.
func (sp *Spools) encrypt(w io.Writer, fill func(io.Writer) error) error {
	if sp.keys == nil {
		return fill(w)
	}
	sealed, err := sp.keys.Encrypt(w)
	if err != nil {
		return err
	}
	if err := fill(sealed); err != nil {
		return err
	}
	return sealed.Close()
}

// content returns the plaintext of a file that was just written.
func (sp *Spools) content(disk *os.File) (*io.SectionReader, error) {
	size, err := disk.Seek(0, io.SeekCurrent)
	var plain io.ReaderAt = disk
	if err == nil && sp.keys != nil {
		plain, size, err = sp.keys.DecryptAt(disk, size)
	}
	return io.NewSectionReader(plain, 0, size), err
}

// Remove closes and deletes a spool file, unless it has done so before.
func (sp *Spools) Remove(file *File) {
	if errors.Is(file.disk.Close(), os.ErrClosed) {
		return
	}
	if err := sp.cfg.Dir.Root().Remove(filepath.Base(file.disk.Name())); err != nil {
		sp.cfg.Log.Warn("cannot remove rebuild spool file", "file", file.disk.Name(), "error", err)
	}
}

// checkedWriter checks free space before every write, because the disk has other writers. It fails once the node stops.
type checkedWriter struct {
	running   context.Context
	available func() (int64, error)
	w         io.Writer
}

func (c checkedWriter) Write(b []byte) (int, error) {
	if err := c.running.Err(); err != nil {
		return 0, err
	}
	if err := checkSpace(c.available, int64(len(b))); err != nil {
		return 0, err
	}
	return c.w.Write(b)
}

// syncingWriter syncs every write, because a backlog of dirty pages would delay the log's fsyncs.
type syncingWriter struct{ file *os.File }

func (s syncingWriter) Write(b []byte) (int, error) {
	n, err := s.file.Write(b)
	if err == nil {
		err = s.file.Sync()
	}
	return n, err
}
