package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func (s state) snapshotDirectory(id string) (string, error) {
	if !nameForm.MatchString(id) {
		return "", status.Errorf(codes.InvalidArgument, "not the id of a snapshot: %q", id)
	}
	return filepath.Join(s.directory, "snapshots", id), nil
}

func (c *controller) CreateSnapshot(_ context.Context, request *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	directory, err := c.state.snapshotDirectory(request.Name)
	if err != nil {
		return nil, err
	}
	var v volume
	err = c.state.locked(func() error {
		if v, err = c.state.volume(request.SourceVolumeId); err != nil {
			return err
		}
		if _, err := os.Stat(directory); !errors.Is(err, fs.ErrNotExist) {
			return err // nil for a repeated request
		}
		partial := directory + ".partial"
		if err := errors.Join(os.RemoveAll(partial), os.MkdirAll(partial, 0o755)); err != nil {
			return err
		}
		copyFiles := func() error { return c.state.withData(v, "cp", "-aT", c.state.dataDirectory(v.ID), partial) }
		if err := c.mounts.paused(v, copyFiles); err != nil {
			return err
		}
		return os.Rename(partial, directory)
	})
	return &csi.CreateSnapshotResponse{Snapshot: &csi.Snapshot{
		SnapshotId: request.Name, SourceVolumeId: v.ID, SizeBytes: v.Bytes, CreationTime: timestamppb.Now(), ReadyToUse: true,
	}}, err
}

func (c *controller) DeleteSnapshot(_ context.Context, request *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	directory, err := c.state.snapshotDirectory(request.SnapshotId)
	if err != nil {
		return nil, err
	}
	return &csi.DeleteSnapshotResponse{}, c.state.locked(func() error { return os.RemoveAll(directory) })
}

func (s state) restore(v volume) error {
	directory, err := s.snapshotDirectory(v.Snapshot)
	if err != nil {
		return err
	}
	return s.withData(v, "cp", "-aT", directory, s.dataDirectory(v.ID))
}

// Paused suspends the containers that use the volume while the function runs, so that a copy is crash-consistent.
// Not fsfreeze: if the driver were killed meanwhile, `down` could not kill the blocked processes.
func (m mounts) paused(v volume, act func() error) error {
	stopped := map[int]bool{}
	for again := v.AttachedTo != ""; again; { // a process may fork before it stops
		again = false
		processes, err := m.processes(filepath.Join(v.AttachedTo, "pods"))
		if err != nil {
			return err
		}
		for _, process := range processes {
			pid, _ := strconv.Atoi(process)
			found, _ := mountsIn(filepath.Join("/proc", process, "mountinfo")) // none if it has ended
			if !stopped[pid] && slices.ContainsFunc(found, func(one mount) bool { return one.shows(v.ID) }) {
				stopped[pid], again = true, true
				syscall.Kill(pid, syscall.SIGSTOP)
				defer syscall.Kill(pid, syscall.SIGCONT)
			}
		}
	}
	return act()
}
