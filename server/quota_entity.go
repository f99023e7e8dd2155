package server

import (
	"math"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/quota"
)

// Types of the parts of entities that have quotas (ClientQuotaEntity).
const (
	userEntity     = "user"
	clientIDEntity = "client-id"
	ipEntity       = "ip"
)

// partOf returns the part of an entity that a type names, nil for an unknown type.
func partOf(e *metadata.QuotaEntity, kind string) *metadata.QuotaPart {
	switch kind {
	case userEntity:
		return &e.User
	case clientIDEntity:
		return &e.ClientID
	case ipEntity:
		return &e.IP
	}
	return nil
}

// quotaPart returns a part of an entity by its name on the wire, where null is the default.
func quotaPart(name *string) metadata.QuotaPart {
	if name == nil {
		return metadata.QuotaPart{Default: true}
	}
	return metadata.QuotaPart{Name: *name}
}

// parseEntity returns the entity that a request names, or why there cannot be such a one. The
// checks are Kafka's (ClientQuotaControlManager), but names of hosts are not looked up.
func parseEntity(parts []kmsg.AlterClientQuotasRequestEntryEntity) (e metadata.QuotaEntity, err error) {
	for _, part := range parts {
		known := partOf(&e, part.Type)
		switch {
		case known == nil:
			return e, kafkaerr.New(kerr.InvalidRequest, "Unhandled client quota entity type: %s", part.Type)
		case !known.IsZero():
			return e, kafkaerr.New(kerr.InvalidRequest, "Invalid client quota entity, duplicate entity entry %s",
				part.Type)
		case part.Name != nil && *part.Name == "":
			return e, kafkaerr.New(kerr.InvalidRequest, "Empty %s not supported", part.Type)
		}
		*known = quotaPart(part.Name)
	}

	switch {
	case e == metadata.QuotaEntity{}:
		return e, kafkaerr.New(kerr.InvalidRequest, "Invalid empty client quota entity")
	case e.IP.IsZero():
		return e, nil
	case !e.User.IsZero() || !e.ClientID.IsZero():
		return e, kafkaerr.New(kerr.InvalidRequest,
			"Invalid quota entity combination, IP entity should not be combined with User or ClientId")
	}

	if !e.IP.Default {
		if _, err := netip.ParseAddr(e.IP.Name); err != nil {
			return e, kafkaerr.New(kerr.InvalidRequest, "%s is not a valid IP.", e.IP.Name)
		}
	}
	return e, nil
}

// largestQuota has the quotas that are whole numbers, with the largest that Kafka takes.
var largestQuota = map[string]float64{
	quota.ProducerBytes: math.MaxInt64,
	quota.ConsumerBytes: math.MaxInt64,
	quota.Connections:   math.MaxInt32,
}

// checkQuota refuses a quota that an entity cannot have, or a value that says nothing.
func checkQuota(e metadata.QuotaEntity, name string, value float64) error {
	allowed := []string{quota.ProducerBytes, quota.ConsumerBytes, quota.RequestTime, quota.Mutations}
	if !e.IP.IsZero() {
		allowed = []string{quota.Connections}
	}
	largest, whole := largestQuota[name]
	const rounding = 1e-6 // as much as Kafka forgives

	switch {
	case !slices.Contains(allowed, name):
		return kafkaerr.New(kerr.InvalidRequest, "Invalid configuration key %s", name)
	case !(value > 0): // as well if it is no number
		return kafkaerr.New(kerr.InvalidRequest, "Quota %s must be greater than 0", name)
	case whole && value > largest:
		return kafkaerr.New(kerr.InvalidRequest, "Proposed value for %s is too large.", name)
	case whole && math.Abs(math.Floor(value+rounding)-value) > rounding:
		return kafkaerr.New(kerr.InvalidRequest, "%s cannot be a fractional value.", name)
	}
	return nil
}
