package memory

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/procfs"
)

// throttlingLimit returns the lowest memory.high of the process's cgroup and its parents. Above it, the kernel all but
// stops a process that may not swap. memlimit reads only memory.max.
func throttlingLimit() (uint64, error) {
	self, err := procfs.Self()
	if err != nil {
		return 0, err
	}
	cgroups, err := self.Cgroups()
	if err != nil {
		return 0, err
	}
	mounts, err := self.MountInfo()
	if err != nil {
		return 0, err
	}

	// Only cgroup v2 has this limit. Its hierarchy has the ID 0.
	own := slices.IndexFunc(cgroups, func(c procfs.Cgroup) bool { return c.HierarchyID == 0 })
	if own < 0 {
		return 0, memlimit.ErrNoCgroup
	}
	for _, mount := range mounts {
		path, err := filepath.Rel(mount.Root, cgroups[own].Path)
		if mount.FSType == "cgroup2" && err == nil && filepath.IsLocal(path) {
			return lowestHigh(os.DirFS(mount.MountPoint), path)
		}
	}
	return 0, memlimit.ErrNoCgroup
}

// lowestHigh returns the lowest memory.high of a directory of a cgroup file system, and of those above it.
func lowestHigh(cgroups fs.FS, dir string) (uint64, error) {
	var limits []uint64
	for ; ; dir = filepath.Dir(dir) {
		text, err := fs.ReadFile(cgroups, filepath.Join(dir, "memory.high"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}

		// Without a limit, the file is missing, or says "max".
		if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			limits = append(limits, limit)
		}
		if dir == "." {
			break
		}
	}

	if limits == nil {
		return 0, memlimit.ErrNoLimit
	}
	return slices.Min(limits), nil
}
