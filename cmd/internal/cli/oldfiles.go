package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

// deleteOldFiles deletes the stores of a node's former clusters. The minimal image has no other program that could.
func deleteOldFiles(cfg *config.Recover, answers io.Reader, out io.Writer) error {
	if _, err := os.Stat(filepath.Join(cfg.DataDir, datadir.IdentityFile)); err != nil {
		return fmt.Errorf("cannot use %s as a data directory: %w", cfg.DataDir, err)
	}
	var dirs []string
	for _, id := range offline.FormerClusters(cfg.DataDir) {
		dirs = append(dirs, filepath.Join(cfg.DataDir, "before-recover-"+id))
	}
	if len(dirs) == 0 {
		fmt.Fprintf(out, "%s has no old files.\n", cfg.DataDir)
		return nil
	}
	if !cfg.Yes {
		fmt.Fprintf(out, "These directories may hold the only copy of writes that the current cluster lacks:\n  %s\nTo delete them, type delete: ", strings.Join(dirs, "\n  "))
		if line, err := bufio.NewReader(answers).ReadString('\n'); strings.TrimSpace(line) != "delete" {
			return errors.Join(errors.New("not confirmed; nothing was changed (--yes skips this question)"), ignoreEOF(err))
		}
	}
	for _, dir := range dirs {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		fmt.Fprintf(out, "Deleted %s.\n", dir)
	}
	return nil
}
