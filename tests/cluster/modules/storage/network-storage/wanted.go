package main

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/api/resource"
)

// The label of nodes by which a volume is kept to a zone.
const zoneKey = "topology.kubernetes.io/zone"

const defaultBytes = 1 << 30

// WantedVolume reads a request. What it does not know it refuses: a test that asks for it in vain would prove nothing.
func wantedVolume(request *csi.CreateVolumeRequest) (volume, error) {
	wanted := volume{ID: request.Name, Bytes: request.GetCapacityRange().GetRequiredBytes()}
	if !nameForm.MatchString(wanted.ID) {
		return wanted, status.Errorf(codes.InvalidArgument, "not a name for a volume: %q", wanted.ID)
	}
	if wanted.Bytes == 0 {
		wanted.Bytes = defaultBytes
	}
	wanted.Snapshot = request.VolumeContentSource.GetSnapshot().GetSnapshotId()
	if request.VolumeContentSource.GetVolume() != nil {
		return wanted, status.Error(codes.InvalidArgument, "volumes cannot be cloned")
	}
	if err := supported(request.VolumeCapabilities...); err != nil {
		return wanted, err
	}
	for name, value := range request.Parameters {
		var err error
		switch name {
		case "attachDelay":
			wanted.AttachDelay, err = time.ParseDuration(value)
		case "detachDelay":
			wanted.DetachDelay, err = time.ParseDuration(value)
		case "topology":
			wanted.Zone, err = wantedZone(value, request.AccessibilityRequirements)
		case "sized":
			wanted.Sized, err = strconv.ParseBool(value)
		case "expansion":
			if wanted.NeedsRestart = value == "restart"; !wanted.NeedsRestart {
				err = errors.New(`the only value is "restart"`)
			}
		case "maxSize":
			var size resource.Quantity
			size, err = resource.ParseQuantity(value)
			wanted.MaxBytes = size.Value()
		default:
			err = errors.New("there is no such parameter")
		}
		if err != nil {
			return wanted, status.Errorf(codes.InvalidArgument, "parameter %s: %q: %v", name, value, err)
		}
	}
	wanted.Sized = wanted.Sized || wanted.NeedsRestart
	return wanted, wanted.checkSize()
}

// WantedZone is the one of the node that the scheduler chose, which comes first, within the class's allowedTopologies if it has any.
func wantedZone(topology string, wish *csi.TopologyRequirement) (string, error) {
	if topology != "zone" {
		return "", errors.New(`there is none but "zone"`)
	}
	for _, one := range slices.Concat(wish.GetPreferred(), wish.GetRequisite()) {
		if zone := one.Segments[zoneKey]; zone != "" {
			return zone, nil
		}
	}
	return "", errors.New("no node was named, so there is no zone to choose")
}

func inZone(zone string) *csi.Topology {
	return &csi.Topology{Segments: map[string]string{zoneKey: zone}}
}

// Supported refuses what a disk that is attached to one node at a time cannot give.
func supported(capabilities ...*csi.VolumeCapability) error {
	for _, one := range capabilities {
		if one.GetMount() == nil {
			return status.Error(codes.InvalidArgument, "volumes are file systems, not block devices")
		}
		if mode := one.GetAccessMode().GetMode(); mode != csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER {
			return status.Errorf(codes.InvalidArgument, "volumes are written by one node, so there is no %s", mode)
		}
	}
	return nil
}
