package accessplan

import (
	"fmt"
	"maps"
	"slices"

	"varve/internal/base/plan"
	"varve/internal/client/aclcheck"
	"varve/internal/client/clusterfile"
	"varve/metadata"
)

// Quotas checks a change of an entity's quotas, and plans it with the values as brokers will store them. now has the
// entity's quotas. A quota that limits nobody can be removed, but not set.
func Quotas(entity metadata.QuotaEntity, now map[string]float64, set map[string]string,
	unset []string) (p plan.Plan, _ error) {
	if err := aclcheck.CheckEntity(entity); err != nil && len(set) > 0 {
		return p, err
	}

	whose := clusterfile.DescribeEntity(entity)
	for _, key := range slices.Sorted(maps.Keys(set)) {
		value, err := clusterfile.ParseQuotaOf(key, set[key])
		if err != nil {
			return plan.Plan{}, fmt.Errorf("%s: %w", key, err)
		}
		from := ""
		if before, isSet := now[key]; isSet {
			from = " from " + clusterfile.FormatQuota(before)
		}
		p.Change("sets %s of %s%s to %s", key, whose, from, clusterfile.FormatQuota(value))
	}

	for _, key := range unset {
		if before, isSet := now[key]; isSet {
			p.Remove("the quota %s=%s of %s, so that the default applies", key, clusterfile.FormatQuota(before), whose)
		}
	}
	return p, nil
}
