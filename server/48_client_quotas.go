package server

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.DescribeClientQuotas, min: 0, max: 1, needs: rights{{toDescribeConfigs, onCluster}},
	handle: handleDescribeClientQuotas})

// handleDescribeClientQuotas lists the quotas of the entities that a filter selects
// (ClientQuotasImage).
func handleDescribeClientQuotas(_ context.Context, s *Server, r *request) reply {
	resp := kmsg.NewPtrDescribeClientQuotasResponse()
	req := r.Request.(*kmsg.DescribeClientQuotasRequest)
	if err := checkQuotaFilter(req); err != nil {
		resp.ErrorCode = s.code(err)
		resp.ErrorMessage = explain(err)
		return answer(resp)
	}

	// As Kafka: neither is null.
	resp.ErrorMessage = new(string)
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	for entity, limits := range s.quotas().Limits {
		if !selectsEntity(req, entity) {
			continue
		}

		e := kmsg.NewDescribeClientQuotasResponseEntry()
		for _, kind := range []string{userEntity, clientIDEntity, ipEntity} {
			if part := partOf(&entity, kind); !part.IsZero() {
				e.Entity = append(e.Entity, describePart(kind, *part))
			}
		}

		for _, name := range slices.Sorted(maps.Keys(limits)) {
			e.Values = append(e.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: name, Value: limits[name]})
		}
		resp.Entries = append(resp.Entries, e)
	}
	return answer(resp)
}

// quotas returns the quotas of clients as the metadata has them now.
func (s *Server) quotas() *metadata.Quotas {
	if quotas := s.cfg.Image().Quotas; quotas != nil {
		return quotas
	}
	return &metadata.Quotas{}
}

func describePart(kind string, part metadata.QuotaPart) kmsg.DescribeClientQuotasResponseEntryEntity {
	described := kmsg.DescribeClientQuotasResponseEntryEntity{Type: kind}
	if !part.Default {
		described.Name = &part.Name
	}
	return described
}

// checkQuotaFilter refuses what Kafka refuses: an entity type that is unknown or there twice, and a
// match that does not go with its type.
func checkQuotaFilter(req *kmsg.DescribeClientQuotasRequest) error {
	seen := map[string]bool{}
	for _, c := range req.Components {
		switch {
		case c.EntityType == "":
			return kafkaerr.New(kerr.InvalidRequest, "Invalid empty entity type.")
		case seen[c.EntityType]:
			return kafkaerr.New(kerr.InvalidRequest, "Entity type %s cannot appear more than once in the filter.",
				c.EntityType)
		case partOf(&metadata.QuotaEntity{}, c.EntityType) == nil:
			return kafkaerr.New(kerr.UnsupportedVersion, "Unsupported entity type %s", c.EntityType)
		case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
			return kafkaerr.New(kerr.InvalidRequest, "Unknown match type %d", c.MatchType)
		case (c.MatchType == kmsg.QuotasMatchTypeExact) != (c.Match != nil):
			return kafkaerr.New(kerr.InvalidRequest, "A match string goes with an exact match, and only with that.")
		}
		seen[c.EntityType] = true
	}

	// No quota is for an address together with a user or a client id.
	if seen[ipEntity] && len(seen) > 1 {
		return kafkaerr.New(kerr.InvalidRequest, "Invalid entity filter component combination.")
	}
	return nil
}

// selectsEntity returns true if an entity has all parts that a filter names, and no other if the
// filter is strict. A strict one that names none selects nothing.
func selectsEntity(req *kmsg.DescribeClientQuotasRequest, entity metadata.QuotaEntity) bool {
	rest := entity
	for _, c := range req.Components {
		part := partOf(&rest, c.EntityType)
		if part.IsZero() || c.MatchType != kmsg.QuotasMatchTypeAny && *part != quotaPart(c.Match) {
			return false
		}
		*part = metadata.QuotaPart{}
	}
	return !req.Strict || rest == metadata.QuotaEntity{}
}
