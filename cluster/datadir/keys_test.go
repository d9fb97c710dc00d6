package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

// A file that cannot be read may need any key.
func TestUnreadableFileIsNotPlaintext(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"dump.rdb", "0000000000000001.seg", "1.snap"} {
		// Unlike permissions, these links also stop root. The first fails at open, and the second at read.
		for _, target := range []string{name, t.TempDir()} {
			path := filepath.Join(dir, name)
			must(t, os.Symlink(target, path))
			files, err := Identity{}.appendKeyFiles(nil, dir, ".")
			if err != nil || len(files) != 1 || files[0].Key != api.UnknownKey {
				t.Errorf("%s -> %s: got %+v, %v", name, target, files, err)
			}
			must(t, os.Remove(path))
		}
	}
}
