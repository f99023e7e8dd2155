package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.UpdateFeatures, min: 0, max: 2, needs: rights{{toAlter, onCluster}},
	handle: handleUpdateFeatures})

// A feature is a level of behaviour that all brokers of the cluster agree on (KIP-584). Varve
// serves each at one level.
type feature struct {
	name string
	// min and max are what ApiVersions shows as supported. min is above 0, which clients of
	// ApiVersions v3 cannot take (KAFKA-17011).
	min, max int16
	level    int16 // finalized
}

// features are the finalized ones, by name. group.version 1 is the consumer group protocol
// (KIP-848), transaction.version 2 has an epoch for each transaction (KIP-890). metadata.version is
// what tools read as "Kafka 4.3".
var features = []feature{
	{"eligible.leader.replicas.version", 1, 1, 1},
	{"group.version", 1, 1, 1},
	{"metadata.version", 7, 30, 30},
	{"transaction.version", 1, 2, 2},
}

// The upgrade types of UpdateFeatures.
const (
	upgradeOnly     = 1
	safeDowngrade   = 2
	unsafeDowngrade = 3
)

// handleUpdateFeatures checks what Kafka would check. No feature has a level but the one it is at,
// so what passes changes nothing.
func handleUpdateFeatures(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.UpdateFeaturesRequest)
	resp := kmsg.NewPtrUpdateFeaturesResponse()
	for _, u := range req.FeatureUpdates {
		// Version 0 has a flag where later versions have the type of the upgrade.
		kind := u.UpgradeType
		if req.Version == 0 {
			kind = upgradeOnly
			if u.AllowDowngrade {
				kind = safeDowngrade
			}
		}

		// Kafka updates all features or none, so one error stands for all.
		if why := refuseFeature(s.cfg.Self, u.Feature, u.MaxVersionLevel, kind); why != "" {
			err := kafkaerr.New(kerr.InvalidUpdateVersion,
				"The update failed for all features since the following feature had an error: %s", why)
			resp.ErrorCode = s.code(err)
			resp.ErrorMessage = explain(err)
			resp.Results = nil
			return answer(resp)
		}

		result := kmsg.NewUpdateFeaturesResponseResult()
		result.Feature = u.Feature
		resp.Results = append(resp.Results, result) // up to v1
	}
	return answer(resp)
}

// refuseFeature returns why a feature cannot be set to a level, in Kafka's words. It is empty if
// the feature is at that level already.
func refuseFeature(self metadata.BrokerID, name string, level int16, upgradeType int8) string {
	invalid := func(format string, args ...any) string {
		return fmt.Sprintf("Invalid update version %d for feature %s. ", level, name) + fmt.Sprintf(format, args...)
	}

	if upgradeType < upgradeOnly || upgradeType > unsafeDowngrade {
		return invalid("The controller does not support the given upgrade type.")
	}
	if level < 0 {
		return invalid("A feature version cannot be less than 0.")
	}

	i := slices.IndexFunc(features, func(f feature) bool { return f.name == name })
	if i < 0 {
		if level == 0 {
			return invalid("Feature %s not found.", name)
		}
		return invalid("Local controller %d does not support this feature.", self)
	}

	f := features[i]
	if level < f.min || level > f.max {
		return invalid("Local controller %d only supports versions %d-%d", self, f.min, f.max)
	}

	// Each feature is at its highest level, so anything below that is a downgrade.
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
