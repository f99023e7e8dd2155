package tiering

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/bucket/cost"
	"varve/internal/bucket/objstore"
	"varve/internal/table"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
)

// SchemaPrefix begins the keys of the schema registry's objects.
const SchemaPrefix = "schemas/"

// AccountPrefixes returns the key prefix of each account that has objects and is no topic.
func AccountPrefixes() map[string]string {
	return map[string]string{cost.Tails: tail.Prefix, cost.Backups: "backup", cost.Schemas: SchemaPrefix,
		cost.Tables: table.Prefix}
}

// Metered is Counted, and also counts the requests of each account in meter.
func Metered(b Bucket, reg prometheus.Registerer, meter *cost.Meter) Bucket {
	prefixes := AccountPrefixes()
	accountOf := func(key string) string {
		for account, prefix := range prefixes {
			if strings.HasPrefix(key, prefix) {
				return account
			}
		}
		if s, _, ok := ParseKey(key); ok {
			return s.TopicPartition.TopicID.String()
		}
		return cost.Other
	}
	return objstore.Counted(b, reg, func(key string, r cost.Requests) { meter.Add(accountOf(key), r) })
}

// CompressionRatio returns the share of its size that a segment like sample takes when it is compressed.
func CompressionRatio(sample []byte) float64 { return segment.CompressionRatio(sample) }
