package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config/feature"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.UpdateFeatures, min: 0, max: 2, needs: rights{{toAlter, onCluster}},
	handle: handleUpdateFeatures})

// A kafkaFeature is a level of behaviour that all brokers of the cluster agree on (KIP-584). Varve
// serves each of Kafka's at one level.
type kafkaFeature struct {
	name string
	// min and max are what ApiVersions shows as supported. min is above 0, which clients of
	// ApiVersions v3 cannot take (KAFKA-17011).
	min, max int16
	level    int16 // finalized; 0: off
}

// shareFeature is 1 if share groups are served, which follows the cluster's feature level.
const shareFeature = "share.version"

// features returns the supported ones, by name. group.version 1 is the consumer group protocol
// (KIP-848), transaction.version 2 has an epoch for each transaction (KIP-890). metadata.version is
// what tools read as "Kafka 4.3". The last one is the cluster's feature level.
func features(im *metadata.Image) []kafkaFeature {
	var share int16
	if im.FeatureLevel() >= feature.ShareGroups {
		share = 1
	}
	return []kafkaFeature{
		{"eligible.leader.replicas.version", 1, 1, 1},
		{"group.version", 1, 1, 1},
		{"metadata.version", 7, 30, 30},
		{shareFeature, 1, 1, share},
		{"transaction.version", 1, 2, 2},
		{feature.Name, int16(feature.Initial), int16(feature.Newest), int16(im.FeatureLevel())},
	}
}

// levelStore is a Config.Store that can raise the feature level.
type levelStore interface {
	RaiseFeatureLevel(ctx context.Context, level feature.Level, validateOnly bool) (before feature.Level, err error)
}

// The upgrade types of UpdateFeatures.
const (
	upgradeOnly     = 1
	safeDowngrade   = 2
	unsafeDowngrade = 3
)

func handleUpdateFeatures(ctx context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.UpdateFeaturesRequest)
	resp := kmsg.NewPtrUpdateFeaturesResponse()
	ctx, cancel := adminContext(ctx, req.TimeoutMillis)
	defer cancel()

	// Kafka updates all features or none, so one error stands for all.
	if err := s.updateFeatures(ctx, req); err != nil {
		resp.ErrorCode = s.code(err)
		resp.ErrorMessage = explain(err)
		return answer(resp)
	}
	for _, u := range req.FeatureUpdates {
		result := kmsg.NewUpdateFeaturesResponseResult()
		result.Feature = u.Feature
		resp.Results = append(resp.Results, result) // up to v1
	}
	return answer(resp)
}

// updateFeatures checks what Kafka would check. Only the cluster's feature level can change: each
// other feature has no level but the one it is at.
func (s *Server) updateFeatures(ctx context.Context, req *kmsg.UpdateFeaturesRequest) error {
	var level feature.Level
	for _, u := range req.FeatureUpdates {
		// Version 0 has a flag where later versions have the type of the upgrade.
		kind := u.UpgradeType
		if req.Version == 0 {
			kind = upgradeOnly
			if u.AllowDowngrade {
				kind = safeDowngrade
			}
		}

		if why := s.refuseFeature(u.Feature, u.MaxVersionLevel, kind); why != "" {
			return kafkaerr.New(kerr.InvalidUpdateVersion,
				"The update failed for all features since the following feature had an error: %s", why)
		}
		if u.Feature == feature.Name {
			level = max(level, feature.Level(u.MaxVersionLevel))
		}
	}
	if level == 0 {
		return nil
	}

	if _, err := s.store.RaiseFeatureLevel(ctx, level, req.ValidateOnly); err != nil {
		return err
	}
	s.refresh(ctx)
	return nil
}

// refuseFeature returns why a feature cannot be set to a level, in Kafka's words. It is empty if
// it can.
func (s *Server) refuseFeature(name string, level int16, upgradeType int8) string {
	invalid := func(format string, args ...any) string {
		return fmt.Sprintf("Invalid update version %d for feature %s. ", level, name) + fmt.Sprintf(format, args...)
	}

	if upgradeType < upgradeOnly || upgradeType > unsafeDowngrade {
		return invalid("The controller does not support the given upgrade type.")
	}
	if level < 0 {
		return invalid("A feature version cannot be less than 0.")
	}

	all := features(s.cfg.Image())
	i := slices.IndexFunc(all, func(f kafkaFeature) bool { return f.name == name })
	if i < 0 {
		if level == 0 {
			return invalid("Feature %s not found.", name)
		}
		return invalid("Local controller %d does not support this feature.", s.cfg.Self)
	}

	f := all[i]
	if name == shareFeature && f.level == 0 && level == 1 {
		return invalid("It comes with %s %d: run `varve cluster upgrade`.", feature.Name, feature.ShareGroups)
	}
	if level != f.level && (level < f.min || level > f.max) {
		return invalid("Local controller %d only supports versions %d-%d", s.cfg.Self, f.min, f.max)
	}

	if level >= f.level {
		return ""
	}

	switch upgradeType {
	case safeDowngrade:
		return fmt.Sprintf("Unsupported %s downgrade from %d to %d. Refusing to perform the requested downgrade "+
			"because it might delete metadata information.", name, f.level, level)
	case unsafeDowngrade:
		return fmt.Sprintf("Unsupported %s downgrade from %d to %d. Unsafe metadata downgrade is not supported in "+
			"this version.", name, f.level, level)
	}
	return invalid("Can't downgrade the version of this feature without setting the upgrade type to either safe or " +
		"unsafe downgrade.")
}
