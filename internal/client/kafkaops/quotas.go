package kafkaops

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/client/clusterfile"
	"varve/metadata"
)

// FetchQuotas returns all quotas of a cluster.
func FetchQuotas(ctx context.Context, admin *kadm.Client) (map[metadata.QuotaEntity]map[string]float64, error) {
	described, err := admin.DescribeClientQuotas(ctx, false, nil)
	all := map[metadata.QuotaEntity]map[string]float64{}
	for _, q := range described {
		var entity metadata.QuotaEntity
		for _, component := range q.Entity {
			switch part := clusterfile.EntityPart(&entity, component.Type); {
			case part == nil: // neither Kafka nor Varve has another type
			case component.Name == nil:
				part.Default = true
			default:
				part.Name = *component.Name
			}
		}

		all[entity] = map[string]float64{}
		for _, v := range q.Values {
			all[entity][v.Key] = v.Value
		}
	}
	return all, err
}

// AlterQuotas sets and removes quotas of an entity. With dry, the brokers only check the change.
func AlterQuotas(ctx context.Context, admin *kadm.Client, entity metadata.QuotaEntity, set map[string]string,
	remove []string, dry bool) error {
	var entry kadm.AlterClientQuotaEntry
	for kind, name := range clusterfile.EntityNames(entity) {
		component := kadm.ClientQuotaEntityComponent{Type: kind}
		if name != clusterfile.DefaultEntity {
			component.Name = &name
		}
		entry.Entity = append(entry.Entity, component)
	}

	for key, text := range set {
		value, err := clusterfile.ParseQuota(text)
		if err != nil {
			return err
		}
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Value: value})
	}
	for _, key := range remove {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
	}

	alter := admin.AlterClientQuotas
	if dry {
		alter = admin.ValidateAlterClientQuotas
	}
	altered, err := alter(ctx, []kadm.AlterClientQuotaEntry{entry})
	if err != nil {
		return err
	}
	if len(altered) == 0 {
		return ErrNoResponse
	}
	return WithMessage(altered[0].Err, altered[0].ErrMessage)
}
