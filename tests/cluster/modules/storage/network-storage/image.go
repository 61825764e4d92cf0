package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// A sized volume is a sparse file with XFS. Not ext4: growing it while it is mounted requires CAP_SYS_RESOURCE, which sandboxes lack.
func (s state) image(id string) string { return filepath.Join(s.volumeDirectory(id), "image") }

// The minimum of mkfs.xfs.
const minImageBytes = 300 << 20

func (s state) format(v volume) error {
	if err := os.WriteFile(s.image(v.ID), nil, 0o600); err != nil {
		return err
	}
	if err := os.Truncate(s.image(v.ID), v.Bytes); err != nil {
		return err
	}
	return command("mkfs.xfs", "-q", s.image(v.ID))
}

// WithData runs a command that finds the files of the volume in its data directory. If a node has mounted the image, mount uses the
// same loop device, and so the same file system.
func (s state) withData(v volume, arguments ...string) error {
	if v.Sized {
		const script = `mount -o loop "$0" "$1" && shift && exec "$@"`
		arguments = append([]string{"unshare", "--mount", "sh", "-c", script, s.image(v.ID), s.dataDirectory(v.ID)}, arguments...)
	}
	return command(arguments...)
}

func command(arguments ...string) error {
	if output, err := exec.Command(arguments[0], arguments[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", arguments, err, output)
	}
	return nil
}
