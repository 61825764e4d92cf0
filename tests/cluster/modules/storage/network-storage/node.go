package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Node mounts volumes. It runs where the node's kubelet runs, and sees what that sees.
type node struct {
	csi.UnimplementedNodeServer
	state state
	name  string
}

func (*node) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	return &csi.NodeGetCapabilitiesResponse{Capabilities: []*csi.NodeServiceCapability{{
		Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: csi.NodeServiceCapability_RPC_GET_VOLUME_STATS}},
	}, {
		Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: csi.NodeServiceCapability_RPC_EXPAND_VOLUME}},
	}}}, nil
}

// NodeGetInfo is asked again every few seconds, so that a changed limit is seen without a restart.
func (n *node) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	zone, err := n.state.zone(n.name)
	if err != nil {
		return nil, err
	}
	limit, err := n.state.limit(n.name)
	return &csi.NodeGetInfoResponse{NodeId: n.name, MaxVolumesPerNode: limit, AccessibleTopology: inZone(zone)}, err
}

func (n *node) NodePublishVolume(_ context.Context, request *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if err := supported(request.VolumeCapability); err != nil {
		return nil, err
	}
	err := n.state.locked(func() error {
		v, err := n.state.volume(request.VolumeId)
		if err != nil {
			return err
		}
		if v.AttachedTo != n.name {
			return status.Errorf(codes.FailedPrecondition, "%s is not attached to %s, but to %q", v.ID, n.name, v.AttachedTo)
		}
		return n.mount(v, request.TargetPath, request.Readonly)
	})
	return &csi.NodePublishVolumeResponse{}, err
}

// Mount is asked for again and again while a pod runs, and must then leave things as they are.
func (n *node) mount(v volume, target string, readonly bool) error {
	there, err := mountAt(target)
	if err != nil {
		return err
	}
	if there != nil {
		if !there.shows(v.ID) {
			return status.Errorf(codes.Internal, "%s is taken by %s", target, there.root)
		}
		return nil
	}
	if err := os.MkdirAll(target, 0o750); err != nil {
		return err
	}
	if v.Sized { // the kernel releases the loop device with its last mount
		err = command("mount", "-o", "loop", n.state.image(v.ID), target)
	} else {
		err = syscall.Mount(n.state.dataDirectory(v.ID), target, "", syscall.MS_BIND, "")
	}
	if err != nil {
		return err
	}
	if readonly { // the kernel ignores it at the first call
		return syscall.Mount("", target, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, "")
	}
	return nil
}

func (*node) NodeUnpublishVolume(_ context.Context, request *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	for {
		there, err := mountAt(request.TargetPath)
		if err != nil {
			return nil, err
		}
		if there == nil {
			break
		}
		if err := syscall.Unmount(request.TargetPath, 0); err != nil {
			return nil, err
		}
	}
	// Not RemoveAll: should this be a volume after all, its data stay.
	if err := os.Remove(request.TargetPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return &csi.NodeUnpublishVolumeResponse{}, nil
}

// NodeGetVolumeStats reports the host's file system, unless the volume is sized.
func (*node) NodeGetVolumeStats(_ context.Context, request *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	if _, err := mountOf(request.VolumeId, request.VolumePath); err != nil {
		return nil, err
	}
	var found syscall.Statfs_t
	if err := syscall.Statfs(request.VolumePath, &found); err != nil {
		return nil, err
	}
	size := int64(found.Bsize)
	return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{
		{
			Unit: csi.VolumeUsage_BYTES, Total: int64(found.Blocks) * size, Available: int64(found.Bavail) * size,
			Used: int64(found.Blocks-found.Bfree) * size,
		},
		{
			Unit: csi.VolumeUsage_INODES, Total: int64(found.Files), Available: int64(found.Ffree), Used: int64(found.Files - found.Ffree),
		},
	}}, nil
}

// MountOf fails with NotFound unless the volume is mounted at the path.
func mountOf(id, path string) (*mount, error) {
	there, err := mountAt(path)
	if err == nil && (there == nil || !there.shows(id)) {
		err = status.Errorf(codes.NotFound, "%s is not mounted at %s", id, path)
	}
	return there, err
}

// MountAt gives the uppermost mount at a path of this process, nil if there is none.
func mountAt(path string) (*mount, error) {
	all, err := mountsIn("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	for i := len(all) - 1; i >= 0; i-- {
		if all[i].point == path {
			return &all[i], nil
		}
	}
	return nil, nil
}
