package kube

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// An Upgrade is the state that Helm is about to give to a release.
type Upgrade struct {
	Namespace, StatefulSet string
	Replicas               int
	VolumeSize             string // a quantity, such as 100Gi; empty: the disks are ephemeral
	// PodChecksum identifies the pod template. It is empty if the update strategy restarts no pods.
	PodChecksum string
	// Listeners has NAME:PROTOCOL of each listener, the inter-broker listener first.
	Listeners []string
	// LowDefaults is true if the chart has chosen less durability because Replicas is low.
	LowDefaults bool
}

// A Hook runs before an upgrade or a rollback. It never changes the StatefulSet, so the pods stay
// as they are if it fails.
type Hook struct {
	Upgrade
	API     *Client
	Cluster Cluster
	Timeout time.Duration
	Out     io.Writer // for progress
}

// Run returns nil once the upgrade is safe to apply. If it fails, or ctx ends, it cancels the drains
// that it has started. The next run cancels those of a process that was killed.
func (h *Hook) Run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, h.Timeout)
	defer cancel()

	var set statefulSet
	err := h.API.get(ctx, "/apis/apps/v1/namespaces/"+h.Namespace+"/statefulsets/"+h.StatefulSet, &set)
	if errors.Is(err, errNotFound) { // Argo CD runs the hook before an installation, too
		return nil
	}
	if err != nil {
		return err
	}
	claims, err := byOrdinal[claim](ctx, h.API, h.path("persistentvolumeclaims"), claimPrefix, set)
	if err != nil {
		return err
	}

	// Volumes cannot shrink again, so they grow after the checks. A drain may need their room.
	scale := scaling{Hook: h, current: set.Spec.Replicas, claims: claims}
	if err := scale.prepare(ctx); err != nil {
		return err
	}
	checkRestart := func() error { return h.awaitSafeRestart(ctx, set) }
	if err := checkRestart(); err != nil {
		return err
	}
	if err := h.sizeVolumes(ctx, set, claims); err != nil {
		return err
	}
	return scale.drain(ctx, checkRestart)
}

func (h *Hook) path(resource string) string {
	return "/api/v1/namespaces/" + h.Namespace + "/" + resource
}

func (h *Hook) printf(format string, args ...any) { _, _ = fmt.Fprintf(h.Out, format+"\n", args...) }
