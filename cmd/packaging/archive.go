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

// file is an archive entry. Directory names end in a slash.
type file struct {
	name  string
	mode  int64
	data  []byte
	owner int    // UID and GID
	link  string // the target, if this is a symbolic link
}

func (f file) isDir() bool { return strings.HasSuffix(f.name, "/") }

// readTree returns the entries under dir in lexical order, with prefix prepended to each name. It
// uses fixed modes, because the modes on disk depend on the umask.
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

// tar returns a tar archive of files, all stamped with the commit time.
func (r *release) tar(files []file) ([]byte, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, f := range files {
		header := &tar.Header{Name: f.name, Mode: f.mode, Size: int64(len(f.data)), Uid: f.owner, Gid: f.owner, ModTime: r.time}
		if f.link != "" {
			header.Typeflag, header.Linkname = tar.TypeSymlink, f.link
		}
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

// compress is the equivalent of gzip -9n.
func compress(data []byte) []byte {
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestCompression) // cannot fail: the level is valid and the writer is a Buffer
	_, _ = w.Write(data)
	_ = w.Close()
	return packed.Bytes()
}
