package importer

import (
	"context"
	"os"
)

// Path loads an RDB file.
func (l *Load) Path(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return l.RDB(ctx, path, f, info.Size())
}
