package main

import (
	"bufio"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Mounts finds out where volumes are mounted from what the kernel says of the processes of a node, those of containers included: not
// from what anyone wrote down, which a node that lost power would leave behind.
type mounts struct{ groups string }

// Mounted says whether any process of the node sees the volume's data. A node without processes is without power.
func (m mounts) mounted(id, node string) (bool, error) {
	processes, err := m.processes(node)
	if err != nil {
		return false, err
	}
	seen := map[string]bool{}
	for _, process := range processes {
		space, err := os.Readlink(filepath.Join("/proc", process, "ns/mnt"))
		if ended(err) || seen[space] {
			continue
		}
		if err != nil {
			return false, err
		}
		found, err := mountsIn(filepath.Join("/proc", process, "mountinfo"))
		if ended(err) {
			continue // another process may have the same mounts still
		}
		if err != nil {
			return false, err
		}
		seen[space] = true
		for _, one := range found {
			if one.shows(id) {
				return true, nil
			}
		}
	}
	return false, nil
}

// Ended says whether a process is the one that this error is of no more; a process that has ended sees nothing.
func ended(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) || errors.Is(err, syscall.EINVAL)
}

func (m mounts) processes(node string) ([]string, error) {
	var all []string
	err := filepath.WalkDir(filepath.Join(m.groups, node), func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // a group of a container that ended meanwhile
		}
		if err != nil || entry.Name() != "cgroup.procs" {
			return err
		}
		content, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV) {
			return nil
		}
		all = append(all, strings.Fields(string(content))...)
		return err
	})
	return all, err
}

// Mount is a line of mountinfo.
type mount struct {
	root   string // the directory that is mounted, as a path in its file system
	point  string
	source string // the device
}

// Shows says whether this is the volume's data or, as with a subPath, a part of them.
func (m mount) shows(id string) bool {
	if strings.HasPrefix(m.source, "/dev/loop") {
		file, _ := os.ReadFile(filepath.Join("/sys/block", filepath.Base(m.source), "loop/backing_file"))
		if strings.HasSuffix(string(file), "/volumes/"+id+"/image\n") {
			return true
		}
	}
	return strings.Contains(m.root+"/", "/volumes/"+id+"/data/")
}

func mountsIn(file string) ([]mount, error) {
	opened, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	var all []mount
	lines := bufio.NewScanner(opened)
	for lines.Scan() {
		// ID, parent, device, root, mount point, ..., source, options. Blanks in paths are escaped, and none are in those that matter here.
		if fields := strings.Fields(lines.Text()); len(fields) > 4 {
			all = append(all, mount{root: fields[3], point: fields[4], source: fields[len(fields)-2]})
		}
	}
	return all, lines.Err()
}
