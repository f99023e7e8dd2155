package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config/feature"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// A FeatureLevel is the cluster's level, and what waits for a higher one.
type FeatureLevel struct {
	Level   feature.Level  `json:"level"`
	Newest  feature.Level  `json:"newest"` // that this program knows
	Waiting []feature.Step `json:"waiting"`
	// OldBrokers do not support the newest level. Brokers tell only of those that are live.
	OldBrokers []metadata.BrokerID `json:"oldBrokers"`
}

func newFeatureLevel(level feature.Level, old []metadata.BrokerID) *FeatureLevel {
	return &FeatureLevel{level, feature.Newest, feature.Above(level), append([]metadata.BrokerID{}, old...)}
}

// String returns lines for people. A nil level is unknown.
func (l *FeatureLevel) String() string {
	if l == nil {
		return "feature level: unknown, because no broker of a version that has one responds"
	}
	text := fmt.Sprintf("feature level: %d", l.Level)
	if len(l.Waiting) == 0 {
		return text
	}
	text += fmt.Sprintf(" of %d. These wait for `varve cluster upgrade`:", l.Newest) + describeSteps(l.Waiting)
	for _, id := range l.OldBrokers {
		text += fmt.Sprintf("\n  broker %d has to be upgraded first", id)
	}
	return text
}

func describeSteps(steps []feature.Step) string {
	var text strings.Builder
	for _, s := range steps {
		fmt.Fprintf(&text, "\n  level %d: %s", s.Level, s.Enables)
	}
	return text.String()
}

// LevelOfImage returns the feature level by the metadata.
func LevelOfImage(im *metadata.Image) *FeatureLevel {
	supports := func(id metadata.BrokerID) bool { return im.Brokers[id].Supports(feature.Newest) }
	return newFeatureLevel(im.FeatureLevel(), slices.DeleteFunc(slices.Sorted(maps.Keys(im.Brokers)), supports))
}

// askForLevel asks all live brokers. The level is nil if none tells it.
func askForLevel(ctx context.Context, admin *kadm.Client) (*FeatureLevel, error) {
	ctx, cancel := context.WithTimeout(ctx, levelTimeout)
	defer cancel()
	all, err := admin.ApiVersions(ctx)

	var level feature.Level
	var old []metadata.BrokerID
	for _, v := range all.Sorted() {
		if v.Err != nil {
			continue
		}
		for _, f := range v.Raw().FinalizedFeatures {
			if f.Name == feature.Name {
				level = max(level, feature.Level(f.MaxVersionLevel))
			}
		}
		if !slices.ContainsFunc(v.Raw().SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
			return f.Name == feature.Name && feature.Level(f.MaxVersion) >= feature.Newest
		}) {
			old = append(old, metadata.BrokerID(v.NodeID))
		}
	}
	if level == 0 {
		return nil, err
	}
	return newFeatureLevel(level, old), nil
}

// An Upgrade is the result of raising the feature level to the newest one.
type Upgrade struct {
	From    feature.Level  `json:"from"`
	To      feature.Level  `json:"to"`
	Enabled []feature.Step `json:"enabled"`
	DryRun  bool           `json:"dryRun"`
}

func newUpgrade(from feature.Level, dryRun bool) Upgrade {
	return Upgrade{from, max(from, feature.Newest), feature.Above(from), dryRun}
}

// String returns lines for people.
func (u Upgrade) String() string {
	if u.From == u.To {
		return fmt.Sprintf("the cluster is at feature level %d already", u.To)
	}
	verb := "is"
	if u.DryRun {
		verb = "would be"
	}
	return fmt.Sprintf("the feature level %s raised from %d to %d:%s", verb, u.From, u.To, describeSteps(u.Enabled))
}

// UpgradeInPostgres raises the feature level without a broker.
func UpgradeInPostgres(ctx context.Context, store *postgres.Store, dryRun bool) (Upgrade, error) {
	from, err := store.RaiseFeatureLevel(ctx, feature.Newest, dryRun)
	if errors.Is(err, kerr.InvalidUpdateVersion) {
		err = errors.New(kafkaerr.Sentence(err))
	}
	return newUpgrade(from, dryRun), err
}

// UpgradeByBrokers has a broker raise the feature level, which authorizes and audits that.
func UpgradeByBrokers(ctx context.Context, cl *kgo.Client, dryRun bool) (Upgrade, error) {
	level, err := askForLevel(ctx, kadm.NewClient(cl))
	switch {
	case level == nil:
		return Upgrade{}, cmp.Or(err, errors.New("no broker of a version with feature levels responds: upgrade all "+
			"brokers first"))
	case len(level.OldBrokers) > 0: // it might get the request, and would not know the feature
		return Upgrade{}, fmt.Errorf("feature level %d is too new for broker %d: upgrade all brokers first",
			feature.Newest, level.OldBrokers[0])
	}

	upgrade := newUpgrade(level.Level, dryRun)
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.ValidateOnly = dryRun
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: feature.Name, MaxVersionLevel: int16(upgrade.To), UpgradeType: 1}} // 1: never a downgrade
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return upgrade, err
	}
	if err = kerr.ErrorForCode(resp.ErrorCode); err != nil && resp.ErrorMessage != nil {
		err = fmt.Errorf("%s: %w", *resp.ErrorMessage, err)
	}
	return upgrade, err
}
