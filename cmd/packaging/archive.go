package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io/fs"
	"os"
	"path"
	"strings"
)

// file is an entry of an archive. The name of a directory ends with a slash.
type file struct {
	name  string
	mode  int64
	data  []byte
	owner int // its user and its group
}

func (f file) isDir() bool { return strings.HasSuffix(f.name, "/") }

// readTree returns what is below a directory, ordered by name, with a prefix before each name.
// The modes are fixed, because those on the disk depend on the umask.
func readTree(dir, prefix string) (files []file, err error) {
	tree := os.DirFS(dir)
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		f := file{name: path.Join(prefix, name), mode: 0o644}
		if d.IsDir() {
			f.name, f.mode = f.name+"/", 0o755
		} else {
			f.data, err = fs.ReadFile(tree, name)
		}
		files = append(files, f)
		return err
	})
	return files, err
}

// tar returns an archive whose files all have the time of the commit.
func (r *release) tar(files []file) ([]byte, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, f := range files {
		header := &tar.Header{Name: f.name, Mode: f.mode, Size: int64(len(f.data)), Uid: f.owner, Gid: f.owner, ModTime: r.time}
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return archive.Bytes(), err
}

// compress does what gzip -9n does.
func compress(data []byte) []byte {
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestCompression) // the level is valid, and a Buffer takes all
	_, _ = w.Write(data)
	_ = w.Close()
	return packed.Bytes()
}
