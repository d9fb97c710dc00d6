// Package container describes what a container was started with, and the plan that an image style
// derives from it. It knows no particular image.
package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

// DataDir is the volume of the official Redis image and of the drop-in image.
const DataDir = "/data"

// NoPassword is the value with which an application's env file says that there is no password.
const NoPassword = "null"

// Container is the state of a container before its server starts. All paths are absolute.
type Container struct {
	Env  map[string]string // non-empty variables only
	Args []string          // of the server, without its name
	// IsValkey is set if the server was started as valkey-server.
	IsValkey bool

	root   fs.FS
	mounts []mount
}

type mount struct {
	source string // the path within the mounted file system
	point  string
}

// New describes the container whose root directory is root. Without /proc it sees no mounts.
func New(root fs.FS, environ, args []string) *Container {
	c := &Container{Env: map[string]string{}, Args: args, root: root}
	for _, variable := range environ {
		if name, value, _ := strings.Cut(variable, "="); value != "" {
			c.Env[name] = value
		}
	}
	table, _ := c.ReadFile("/proc/self/mountinfo")
	for line := range strings.Lines(table) {
		if fields := strings.Fields(line); len(fields) > 4 && fields[4] != "/" {
			c.mounts = append(c.mounts, mount{source: fields[3], point: strings.ReplaceAll(fields[4], `\040`, " ")})
		}
	}
	return c
}

// FirstSet returns the first of the variables that is set, or "".
func (c *Container) FirstSet(names ...string) string {
	for _, name := range names {
		if c.Env[name] != "" {
			return name
		}
	}
	return ""
}

// OwnArgs returns Args without VALKEY_EXTRA_FLAGS, which the image's entry point appends.
func (c *Container) OwnArgs() []string {
	extra := strings.Fields(c.Env["VALKEY_EXTRA_FLAGS"])
	if n := len(c.Args) - len(extra); n >= 0 && slices.Equal(c.Args[n:], extra) {
		return c.Args[:n]
	}
	return c.Args
}

// IsMounted reports whether dir is a mount point or lies below one, and thus outlives the container.
func (c *Container) IsMounted(dir string) bool {
	return slices.ContainsFunc(c.mounts, func(m mount) bool { return isWithin(dir, m.point) })
}

// MountWithin returns a mount point that is dir or lies below it, or "".
func (c *Container) MountWithin(dir string) string {
	for _, m := range c.mounts {
		if isWithin(m.point, dir) {
			return m.point
		}
	}
	return ""
}

// anonymousVolume matches the directories that Docker, Podman and containerd create for an image's VOLUME.
var anonymousVolume = regexp.MustCompile(`/[0-9a-f]{64}(/_data)?$`)

// HasOwnVolume reports whether the service mounts something at DataDir, in place of the anonymous volume.
func (c *Container) HasOwnVolume() bool {
	return slices.ContainsFunc(c.mounts, func(m mount) bool { return m.point == DataDir && !anonymousVolume.MatchString(m.source) })
}

func isWithin(name, dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }

// HoldsData reports whether dir has files of Redis or of a node. A directory that cannot be listed may.
func (c *Container) HoldsData(dir string) bool {
	data, err := c.dataIn(dir)
	if errors.Is(err, fs.ErrPermission) {
		_, err := fs.Stat(c.root, relative(dir))
		return err == nil
	}
	return data != nil
}

// DataOwner returns the UID that owns the data in dir, or 0 if there is none.
func (c *Container) DataOwner(dir string) int {
	if data, _ := c.dataIn(dir); data != nil {
		if stat, ok := data.Sys().(*syscall.Stat_t); ok {
			return int(stat.Uid)
		}
	}
	return 0
}

var dataName = regexp.MustCompile(`\.(rdb|aof)$|^appendonlydir$|^raftkv-data`)

// dataIn returns an entry of dir that holds data, or nil.
func (c *Container) dataIn(dir string) (fs.FileInfo, error) {
	entries, err := fs.ReadDir(c.root, relative(dir))
	for _, e := range entries {
		if !dataName.MatchString(e.Name()) {
			continue
		}
		if info, err := e.Info(); err != nil || info.IsDir() || info.Size() > 0 {
			return info, err
		}
	}
	return nil, err
}

// Exists reports whether a file may exist. Reading a file that cannot be examined reports the error.
func (c *Container) Exists(name string) bool {
	_, err := fs.Stat(c.root, relative(name))
	return err == nil || errors.Is(err, fs.ErrPermission)
}

// HasFile is like Exists, but reports false for a directory. Docker mounts an empty directory in place of a file that
// the host lacks.
func (c *Container) HasFile(name string) bool {
	info, err := fs.Stat(c.root, relative(name))
	return err == nil && !info.IsDir() || errors.Is(err, fs.ErrPermission)
}

// ReadValue returns the content of the file that a variable names, without the final line break.
func (c *Container) ReadValue(variable string) (string, error) {
	text, err := c.ReadFile(c.Env[variable])
	if err != nil {
		return "", fmt.Errorf("%s: cannot read %q: %w", variable, c.Env[variable], cmp.Or(errors.Unwrap(err), err))
	}
	return strings.TrimRight(text, "\r\n"), nil
}

// ReadFile returns the content of a file.
func (c *Container) ReadFile(name string) (string, error) {
	text, err := fs.ReadFile(c.root, relative(name))
	return string(text), err
}

func relative(name string) string { return path.Join(".", path.Clean("/"+name)) }
