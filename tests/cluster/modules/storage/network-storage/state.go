package main

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// State is a directory that the controller and all nodes see, so that what one wrote the others read, and a restart forgets nothing:
//
//	volumes/ID/data    what pods find in the volume
//	volumes/ID/image   the file system of a sized volume, whose data directory is empty
//	volumes/ID/volume  all that is known of it, as JSON
//	snapshots/ID       a copy of the files of a volume
//	nodes/NAME/zone    the zone of a node, written by the cluster script
//	nodes/NAME/limit   how many volumes may be attached to it
type state struct{ directory string }

// Volume is what the file of that name holds.
type volume struct {
	ID          string        `json:"id"`
	Bytes       int64         `json:"bytes"`
	Zone        string        `json:"zone,omitempty"` // empty: reached from everywhere
	AttachDelay time.Duration `json:"attachDelay"`
	DetachDelay time.Duration `json:"detachDelay"`
	AttachedTo  string        `json:"attachedTo,omitempty"`

	Sized        bool   `json:"sized,omitempty"`
	NeedsRestart bool   `json:"needsRestart,omitempty"` // to grow the file system
	MaxBytes     int64  `json:"maxBytes,omitempty"`
	Snapshot     string `json:"snapshot,omitempty"` // the source of its first content
}

// Names are parts of paths.
var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]*$`)

// Locked keeps every other process that looks at the state, or changes it, out for as long as the function runs. What was found to
// hold then holds still when it is acted upon: a volume cannot be mounted between being found free and being detached.
func (s state) locked(act func() error) error {
	directory, err := os.Open(s.directory)
	if err != nil {
		return err
	}
	defer directory.Close() // and with it the lock
	if err := syscall.Flock(int(directory.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	return act()
}

func (s state) volumeDirectory(id string) string { return filepath.Join(s.directory, "volumes", id) }
func (s state) dataDirectory(id string) string   { return filepath.Join(s.volumeDirectory(id), "data") }

// Volume fails with NotFound for one that does not exist.
func (s state) volume(id string) (volume, error) {
	if !nameForm.MatchString(id) {
		return volume{}, status.Errorf(codes.InvalidArgument, "not the id of a volume: %q", id)
	}
	content, err := os.ReadFile(filepath.Join(s.volumeDirectory(id), "volume"))
	if errors.Is(err, fs.ErrNotExist) {
		return volume{}, status.Errorf(codes.NotFound, "there is no volume %s", id)
	}
	if err != nil {
		return volume{}, err
	}
	var found volume
	return found, json.Unmarshal(content, &found)
}

func (s state) volumes() ([]volume, error) {
	entries, err := os.ReadDir(filepath.Join(s.directory, "volumes"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var all []volume
	for _, entry := range entries {
		one, err := s.volume(entry.Name())
		if status.Code(err) == codes.NotFound {
			continue // half made or half deleted
		}
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, nil
}

// Write replaces the file as a whole: the driver is killed at any moment.
func (s state) write(v volume) error {
	content, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	file := filepath.Join(s.volumeDirectory(v.ID), "volume")
	if err := os.WriteFile(file+".new", append(content, '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

// Zone fails with NotFound for a node that was never started.
func (s state) zone(node string) (string, error) {
	if !nameForm.MatchString(node) {
		return "", status.Errorf(codes.InvalidArgument, "not the name of a node: %q", node)
	}
	content, err := os.ReadFile(filepath.Join(s.directory, "nodes", node, "zone"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", status.Errorf(codes.NotFound, "there is no node %s", node)
	}
	return strings.TrimSpace(string(content)), err
}

func (s state) limit(node string) (int64, error) {
	content, err := os.ReadFile(filepath.Join(s.directory, "nodes", node, "limit"))
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(content)), 10, 64)
}
