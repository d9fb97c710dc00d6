package service

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// CanChangeUser reports whether the process has the capabilities that BecomeUser needs. It assumes
// so if it cannot tell.
func CanChangeUser() bool {
	const setGID, setUID = 1 << 6, 1 << 7
	status, _ := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(status), "\nCapEff:")
	field, _, _ := strings.Cut(rest, "\n")
	effective, err := strconv.ParseUint(strings.TrimSpace(field), 16, 64)
	return err != nil || effective&(setGID|setUID) == setGID|setUID
}

// BecomeUser permanently changes the UID and GID of all threads, which drops all capabilities.
// It keeps the supplementary groups other than root's, through which a container may be given access
// to its mounts.
func BecomeUser(uid, gid int) error {
	groups, err := syscall.Getgroups()
	if err != nil {
		return err
	}
	if kept := slices.DeleteFunc(slices.Clone(groups), func(id int) bool { return id == 0 }); len(kept) < len(groups) {
		if err := syscall.Setgroups(kept); err != nil {
			return err
		}
	}
	if err := syscall.Setgid(gid); err != nil {
		return err
	}
	return syscall.Setuid(uid)
}

func ownerOf(info os.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }
