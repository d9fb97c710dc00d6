package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// warnOfReaders logs which files with secrets or data every user of this machine may read
// or change. The node does not make such files, but a restored backup may have them. The
// node still starts. Group permissions are assumed to be intended.
func (p *process) warnOfReaders() {
	if runtime.GOOS == "windows" {
		return // file modes do not show there who may read a file
	}
	var open []string
	for _, path := range p.secretFiles() {
		if info, err := os.Stat(path); err == nil && forOthers(info) {
			open = append(open, path)
		}
	}
	// If the directory itself is closed to others, the modes of its files do not matter.
	if info, err := os.Stat(p.cfg.DataDir); err == nil && forOthers(info) {
		open = append(open, p.cfg.DataDir)
		_ = filepath.WalkDir(p.cfg.DataDir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || path == p.cfg.DataDir {
				return nil // the file was removed meanwhile
			}
			if info, err := d.Info(); err == nil && forOthers(info) {
				open = append(open, path)
			}
			return nil
		})
	}
	if len(open) > 0 {
		p.log.Warn("every user of this machine can read or change secret files; run chmod o-rwx on them", "files", strings.Join(open, " "))
	}
}

// secretFiles are the files with secrets that the configuration names.
func (p *process) secretFiles() (paths []string) {
	if p.cfg.SecretsInFile {
		paths = append(paths, p.cfg.ConfigFile)
	}
	if p.cfg.SecretInclude != "" {
		paths = append(paths, p.cfg.SecretInclude)
	}
	clients, _ := p.cfg.ClientFiles()
	nodes, _ := p.cfg.RaftFiles()
	for _, key := range []string{clients.Key, nodes.Key} {
		if key != "" && !slices.Contains(paths, key) {
			paths = append(paths, key)
		}
	}
	return paths
}

// forOthers reports whether a file's mode gives any permission to all users.
func forOthers(info fs.FileInfo) bool { return info.Mode().Perm()&0o007 != 0 }
