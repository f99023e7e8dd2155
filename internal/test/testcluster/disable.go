package testcluster

import (
	"fmt"
	"strings"
)

// offValues has the features that are on by default, with the value that switches each off.
var offValues = map[string]string{
	"auto.create.topics.enable":                 "false",
	"auto.leader.rebalance.enable":              "false",
	"delete.topic.enable":                       "false",
	"follower.fetch.last.tiered.offset.enable":  "false",
	"transaction.partition.verification.enable": "false",
	"varve.api.enable":                          "false",
	"varve.backup.interval.ms":                  "0",
	"varve.balance":                             "off",
	"varve.console.enable":                      "false",
	"varve.durability":                          "async",
	"varve.log.dir.free.min.bytes":              "0",
	"varve.metrics.max.series":                  "0",
	"varve.table.catalog.enable":                "false",
	"varve.tail.interval.ms":                    "0",
	"varve.tier.cache.bytes":                    "0",
	"varve.tier.compacted":                      "false",
	"varve.tier.compression":                    "none",
	"varve.tier.merge.max.bytes.per.second":     "0",
	"varve.undelete.disk.max.percent":           "0",
	"varve.undelete.ms":                         "0",
}

// Disable switches off a feature that is on by default. A cluster refuses any other way to do so,
// because its test would cover a configuration that few people run. A test that needs records which
// the bucket lacks calls Cluster.BlockTails instead.
func Disable(setting, reason string) ClusterOption {
	return func(c *clusterConfig) { c.all[setting], c.reasons[setting] = offValues[setting], reason }
}

// checkDisabled returns an error if set switches a feature off without a reason.
func checkDisabled(set, reasons map[string]string) error {
	for name := range reasons {
		if offValues[name] == "" {
			return fmt.Errorf("testcluster: %s is no feature that is on by default: use Set, or extend offValues", name)
		}
	}
	for name, off := range offValues {
		if strings.EqualFold(strings.TrimSpace(set[name]), off) && strings.TrimSpace(reasons[name]) == "" {
			return fmt.Errorf("testcluster: %s=%s switches a default off: use Disable, and give a reason", name, off)
		}
	}
	return nil
}
