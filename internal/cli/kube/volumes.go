package kube

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"
	"unicode"
)

// claimPrefix comes from the name of the chart's claim template.
const claimPrefix = "data-"

// sizeVolumes gives the claims of all brokers at least VolumeSize. It creates those of new brokers,
// which would otherwise get the size in the immutable claim template.
func (h *Hook) sizeVolumes(ctx context.Context, set statefulSet, claims map[int]claim) error {
	if h.VolumeSize == "" {
		return nil
	}
	want, err := parseQuantity(h.VolumeSize)
	if err != nil {
		return err
	}
	path := h.path("persistentvolumeclaims")
	resources := object{"requests": object{"storage": h.VolumeSize}}
	for i := range h.Replicas {
		c, exists := claims[i]
		if !exists {
			continue
		}
		size := c.Spec.Resources.Requests.Storage
		switch has, err := parseQuantity(size); {
		case err != nil:
			return fmt.Errorf("%s: %w", c.name(), err)
		case has > want:
			h.printf("%s keeps its %s: volumes cannot shrink", c.name(), size)
		case has < want && c.Status.Phase != "Bound":
			h.printf("%s has no volume yet: the next upgrade grows it", c.name())
		case has < want:
			if err := h.API.patch(ctx, path+"/"+c.name(), object{"spec": object{"resources": resources}}); err != nil {
				return fmt.Errorf("%s cannot grow: keep storage.size=%s, or check the quota and the storage class's "+
					"allowVolumeExpansion: %w", c.name(), size, err)
			}
			h.printf("%s grows from %s to %s", c.name(), size, h.VolumeSize)
		}
	}

	for i := set.Spec.Replicas; i < h.Replicas; i++ {
		if _, exists := claims[i]; exists || len(set.Spec.VolumeClaimTemplates) == 0 {
			continue
		}
		spec := maps.Clone(set.Spec.VolumeClaimTemplates[0].Spec)
		spec["resources"] = resources
		name := fmt.Sprintf("%s%s-%d", claimPrefix, h.StatefulSet, i)
		meta := object{"name": name, "labels": set.Spec.Selector.MatchLabels}
		err := h.API.create(ctx, path, object{"metadata": meta, "spec": spec})
		if err != nil && !errors.Is(err, errConflict) { // the operator may have made one without the labels
			return fmt.Errorf("creating %s: %w", name, err)
		}
	}
	return nil
}

var quantityUnits = map[string]float64{"m": 1e-3, "": 1, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "P": 1e15,
	"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40, "Pi": 1 << 50}

// parseQuantity returns the bytes of a size as Kubernetes writes it.
func parseQuantity(text string) (int64, error) {
	digits := strings.TrimRightFunc(text, unicode.IsLetter)
	n, err := strconv.ParseFloat(digits, 64)
	n = math.Round(n * quantityUnits[text[len(digits):]])
	if err != nil || n < 1 || n >= math.MaxInt64 {
		return 0, fmt.Errorf("%q is not a size such as 100Gi", text)
	}
	return int64(n), nil
}
