package gctune

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// noLimit is the limit of a cgroup that has none.
const noLimit = math.MaxInt64

// A cgroup reads the memory limit of the process's control group. It is not safe for concurrent use.
type cgroup struct {
	root       fs.FS
	membership string   // /proc/self/cgroup, as of the last search for files
	files      []string // the files that may hold a limit
}

// limit returns the lowest limit of the cgroup and its ancestors, or noLimit. memory.high counts
// like memory.max, because the kernel stalls a process that exceeds it.
func (c *cgroup) limit() (int64, error) {
	membership, err := c.read("proc/self/cgroup")
	if err != nil {
		return 0, err
	}
	if membership != c.membership { // the mount table can be long, so read it only after a move
		mounts, err := c.read("proc/self/mountinfo")
		if err != nil {
			return 0, err
		}
		c.membership, c.files = membership, limitFiles(membership, mounts)
	}
	lowest := int64(noLimit)
	for _, name := range c.files {
		text, err := c.read(name)
		if err != nil {
			return 0, err
		}
		n, err := parseLimit(name, text)
		if err != nil {
			return 0, err
		}
		lowest = min(lowest, n)
	}
	return lowest, nil
}

// read returns the content of a file, or "" if it does not exist.
func (c *cgroup) read(name string) (string, error) {
	text, err := fs.ReadFile(c.root, name)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return string(text), err
}

func parseLimit(name, text string) (int64, error) {
	if path.Base(name) == "memory.stat" {
		_, text, _ = strings.Cut(text, "hierarchical_memory_limit ")
	}
	word, _, _ := strings.Cut(text, "\n")
	if word == "" || word == "max" || word == "0" { // tools set memory.high to 0 briefly, to reclaim memory
		return noLimit, nil
	}
	n, err := strconv.ParseUint(word, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("parse /%s: %w", name, err)
	}
	return int64(min(n, noLimit)), nil
}

// mountEscapes decodes a path in /proc/self/mountinfo.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// limitFiles returns the files that may limit the process's memory, relative to the root directory.
// The arguments are /proc/self/cgroup and /proc/self/mountinfo.
func limitFiles(membership, mounts string) (files []string) {
	group, v1 := memoryGroup(membership)
	for line := range strings.Lines(mounts) {
		left, right, _ := strings.Cut(line, " - ")
		mount, kind := strings.Fields(left), strings.Fields(right)
		if len(mount) < 5 || len(kind) < 2 {
			continue
		}
		root, point := mountEscapes.Replace(mount[3]), mountEscapes.Replace(mount[4])
		below, ok := strings.CutPrefix(group+"/", strings.TrimSuffix(root, "/")+"/")
		if !ok || strings.HasPrefix(below, "../") { // the mount does not show the cgroup
			continue
		}
		file := func(dir, name string) string { return path.Join(".", point, dir, name) }
		switch {
		case v1 && kind[0] == "cgroup" && hasMemory(kind[len(kind)-1]): // memory.stat covers the ancestors
			files = append(files, file(below, "memory.limit_in_bytes"), file(below, "memory.stat"))
		case !v1 && kind[0] == "cgroup2":
			for dir := path.Clean("/" + below); ; dir = path.Dir(dir) {
				if files = append(files, file(dir, "memory.max"), file(dir, "memory.high")); dir == "/" {
					break
				}
			}
		}
	}
	return files
}

// memoryGroup returns the path of the cgroup that has the memory controller, and whether that is
// in a version 1 hierarchy.
func memoryGroup(membership string) (group string, v1 bool) {
	for line := range strings.Lines(membership) {
		switch fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3); {
		case len(fields) < 3:
		case hasMemory(fields[1]):
			return fields[2], true
		case fields[1] == "":
			group = fields[2]
		}
	}
	return group, false
}

func hasMemory(controllers string) bool {
	return slices.Contains(strings.Split(controllers, ","), "memory")
}
