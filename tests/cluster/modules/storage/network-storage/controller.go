package main

import (
	"context"
	"os"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Controller makes volumes and attaches them.
type controller struct {
	csi.UnimplementedControllerServer
	state  state
	mounts mounts
}

func (*controller) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	rpc := func(kind csi.ControllerServiceCapability_RPC_Type) *csi.ControllerServiceCapability {
		return &csi.ControllerServiceCapability{Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: kind}}}
	}
	return &csi.ControllerGetCapabilitiesResponse{Capabilities: []*csi.ControllerServiceCapability{
		rpc(csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME),
		rpc(csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME),
		rpc(csi.ControllerServiceCapability_RPC_EXPAND_VOLUME),
		rpc(csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT),
	}}, nil
}

func (c *controller) CreateVolume(_ context.Context, request *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	wanted, err := wantedVolume(request)
	if err != nil {
		return nil, err
	}
	var made volume
	err = c.state.locked(func() error {
		made, err = c.state.volume(wanted.ID)
		switch {
		case status.Code(err) == codes.NotFound:
			made = wanted
			return c.create(made)
		case err == nil && made.Bytes != wanted.Bytes:
			return status.Errorf(codes.AlreadyExists, "%s exists with %d bytes, not %d", made.ID, made.Bytes, wanted.Bytes)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	answer := &csi.Volume{VolumeId: made.ID, CapacityBytes: made.Bytes, ContentSource: request.VolumeContentSource}
	if made.Zone != "" {
		answer.AccessibleTopology = []*csi.Topology{inZone(made.Zone)}
	}
	return &csi.CreateVolumeResponse{Volume: answer}, nil
}

// Create writes the volume's file last: what has none does not exist. The data belong to root, as those of a fresh disk do, so a pod
// of another user needs its fsGroup here as it does there.
func (c *controller) create(v volume) error {
	if err := os.MkdirAll(c.state.dataDirectory(v.ID), 0o755); err != nil {
		return err
	}
	if v.Sized {
		if err := c.state.format(v); err != nil {
			return err
		}
	}
	if v.Snapshot != "" {
		if err := c.state.restore(v); err != nil {
			return err
		}
	}
	return c.state.write(v)
}

func (c *controller) DeleteVolume(_ context.Context, request *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	err := c.state.locked(func() error {
		v, err := c.state.volume(request.VolumeId)
		if err != nil && status.Code(err) != codes.NotFound {
			return err
		}
		if v.AttachedTo != "" {
			return status.Errorf(codes.FailedPrecondition, "%s is attached to %s", v.ID, v.AttachedTo)
		}
		return os.RemoveAll(c.state.volumeDirectory(request.VolumeId)) // also of what was left half deleted
	})
	return &csi.DeleteVolumeResponse{}, err
}

func (c *controller) ControllerPublishVolume(ctx context.Context, request *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	if err := supported(request.VolumeCapability); err != nil {
		return nil, err
	}
	var v volume
	look := func() (err error) {
		v, err = c.attachable(request.VolumeId, request.NodeId)
		return err
	}
	if err := c.state.locked(look); err != nil {
		return nil, err
	}
	if v.AttachedTo == "" {
		if err := pass(ctx, v.AttachDelay); err != nil {
			return nil, err
		}
		// Looked at again: another request may have been faster.
		err := c.state.locked(func() error {
			if err := look(); err != nil {
				return err
			}
			v.AttachedTo = request.NodeId
			return c.state.write(v)
		})
		if err != nil {
			return nil, err
		}
	}
	return &csi.ControllerPublishVolumeResponse{}, nil
}

// Attachable gives the volume if it is attached to the node or may be.
func (c *controller) attachable(id, node string) (volume, error) {
	v, err := c.state.volume(id)
	if err != nil || v.AttachedTo == node {
		return v, err
	}
	zone, err := c.state.zone(node)
	if err != nil {
		return v, err
	}
	if v.AttachedTo != "" {
		return v, status.Errorf(codes.FailedPrecondition, "%s is attached to %s, and to one node at a time only", id, v.AttachedTo)
	}
	if v.Zone != "" && v.Zone != zone {
		return v, status.Errorf(codes.FailedPrecondition, "%s is in zone %s, and %s is in zone %s", id, v.Zone, node, zone)
	}
	limit, err := c.state.limit(node)
	if err != nil {
		return v, err
	}
	attached, err := c.attachedTo(node)
	if err == nil && limit > 0 && attached >= limit {
		err = status.Errorf(codes.ResourceExhausted, "%s has %d volumes attached, of at most %d", node, attached, limit)
	}
	return v, err
}

func (c *controller) attachedTo(node string) (count int64, err error) {
	all, err := c.state.volumes()
	for _, one := range all {
		if one.AttachedTo == node {
			count++
		}
	}
	return count, err
}

// ControllerUnpublishVolume refuses while the volume is mounted, as a cloud whose disk stays busy: the node would write on, beside
// the next one.
func (c *controller) ControllerUnpublishVolume(ctx context.Context, request *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	v, err := c.state.volume(request.VolumeId)
	if status.Code(err) == codes.NotFound {
		return &csi.ControllerUnpublishVolumeResponse{}, nil
	}
	if err != nil {
		return nil, err
	}
	if attachedHere(v, request.NodeId) {
		if err := pass(ctx, v.DetachDelay); err != nil {
			return nil, err
		}
		err = c.state.locked(func() error { return c.detach(request.VolumeId, request.NodeId) })
	}
	return &csi.ControllerUnpublishVolumeResponse{}, err
}

func (c *controller) detach(id, node string) error {
	v, err := c.state.volume(id)
	if err != nil || !attachedHere(v, node) {
		return err
	}
	mounted, err := c.mounts.mounted(id, v.AttachedTo)
	if err != nil {
		return err
	}
	if mounted {
		return status.Errorf(codes.FailedPrecondition, "%s is busy: mounted on %s", id, v.AttachedTo)
	}
	v.AttachedTo = ""
	return c.state.write(v)
}

// AttachedHere takes no node for whichever it is, as the specification has it.
func attachedHere(v volume, node string) bool {
	return v.AttachedTo != "" && (node == "" || v.AttachedTo == node)
}

func (c *controller) ValidateVolumeCapabilities(_ context.Context, request *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if _, err := c.state.volume(request.VolumeId); err != nil {
		return nil, err
	}
	if err := supported(request.VolumeCapabilities...); err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: err.Error()}, nil
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext: request.VolumeContext, VolumeCapabilities: request.VolumeCapabilities, Parameters: request.Parameters,
	}}, nil
}

// Pass waits, unless the caller cancels the request.
func pass(ctx context.Context, delay time.Duration) error {
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
