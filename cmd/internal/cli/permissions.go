package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cmd/internal/service"
)

// warnWorldAccessible logs a warning if files holding secrets or data are accessible to all local
// users. The node never creates such files, but a restored copy may contain them. Group permissions
// are assumed to be intentional.
func (p *process) warnWorldAccessible() {
	if runtime.GOOS == "windows" {
		return // file modes do not reflect Windows ACLs
	}
	var exposed []string
	for _, path := range p.secretFiles() {
		if info, err := os.Stat(path); err == nil && worldAccessible(info) {
			exposed = append(exposed, path)
		}
	}
	// File modes are irrelevant if other users cannot enter the directory.
	if info, err := os.Stat(p.cfg.DataDir); err == nil && worldAccessible(info) {
		exposed = append(exposed, p.cfg.DataDir)
		_ = filepath.WalkDir(p.cfg.DataDir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || path == p.cfg.DataDir {
				return nil // removed during the walk
			}
			if info, err := d.Info(); err == nil && worldAccessible(info) {
				exposed = append(exposed, path)
			}
			return nil
		})
	}
	if len(exposed) > 0 {
		p.log.Warn("sensitive files are accessible to all local users; run chmod o-rwx on them", "files", strings.Join(exposed, " "))
	}
}

// secretFiles returns the configured files that contain secrets.
func (p *process) secretFiles() (paths []string) {
	paths = slices.Clone(p.cfg.SecretFiles)
	clients, _ := p.cfg.ClientFiles()
	nodes, _ := p.cfg.RaftFiles()
	for _, key := range []string{clients.Key, nodes.Key, p.cfg.EncryptionKeyFile} {
		if key != "" && !slices.Contains(paths, key) {
			paths = append(paths, key)
		}
	}
	return paths
}

func worldAccessible(info fs.FileInfo) bool { return info.Mode().Perm()&0o007 != 0 }

// keepOwner returns a function to call after a subcommand has written to dataDir. Under sudo, it gives the
// new files to the node's user, who could otherwise not start the node.
func keepOwner(dataDir string, env environment) (restore func()) {
	owner := service.FindOwner(dataDir, datadir.IdentityFile)
	if owner == nil {
		return func() {}
	}
	return func() {
		if err := owner.Restore(); err != nil {
			fmt.Fprintf(env.stderr, "Warning: cannot give %s to user %s, who may need it to start the node: %v.\n", dataDir, userName(owner.ID), err)
		}
	}
}
