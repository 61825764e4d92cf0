package main

import (
	"context"
	"io"
	"os"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func (v volume) checkSize() error {
	if v.MaxBytes > 0 && v.Bytes > v.MaxBytes {
		return status.Errorf(codes.OutOfRange, "%d bytes exceed the maximum of %d bytes", v.Bytes, v.MaxBytes)
	}
	if v.Sized && v.Bytes < minImageBytes {
		return status.Errorf(codes.OutOfRange, "%d bytes are below the minimum of %d bytes", v.Bytes, minImageBytes)
	}
	return nil
}

func (c *controller) ControllerExpandVolume(_ context.Context, request *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	var v volume
	err := c.state.locked(func() (err error) {
		if v, err = c.state.volume(request.VolumeId); err != nil {
			return err
		}
		v.Bytes = max(v.Bytes, request.GetCapacityRange().GetRequiredBytes())
		if err := v.checkSize(); err != nil {
			return err
		}
		if v.Sized {
			if err := os.Truncate(c.state.image(v.ID), v.Bytes); err != nil {
				return err
			}
		}
		return c.state.write(v)
	})
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: v.Bytes, NodeExpansionRequired: true}, err
}

func (n *node) NodeExpandVolume(_ context.Context, request *csi.NodeExpandVolumeRequest) (*csi.NodeExpandVolumeResponse, error) {
	v, err := n.state.volume(request.VolumeId)
	if err != nil {
		return nil, err
	}
	there, err := mountOf(v.ID, request.VolumePath)
	if err == nil && v.Sized {
		err = grow(v, there)
	}
	return &csi.NodeExpandVolumeResponse{CapacityBytes: v.Bytes}, err
}

func grow(v volume, m *mount) error {
	device, err := os.Open(m.source)
	if err != nil {
		return err
	}
	defer device.Close()
	// A loop device has the size that its image had when it was mounted, in whole sectors.
	bytes, err := device.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if v.NeedsRestart && bytes/512 < v.Bytes/512 {
		// After this code, the kubelet does not retry until it mounts the volume again.
		return status.Errorf(codes.FailedPrecondition, "%s cannot be expanded while it is in use", v.ID)
	}
	if err := command("losetup", "--set-capacity", m.source); err != nil {
		return err
	}
	return command("xfs_growfs", m.point)
}
