package console

import (
	"cmp"
	"context"

	"varve/internal/client/kafkaops"
)

// usage is how much a topic or a partition holds. Each field may be unknown.
type usage struct {
	Records      int64
	Disk, Bucket int64   // bytes
	Rate         float64 // records written per second; only of topics
}

func (u *usage) add(part usage) {
	u.Records = sumOfKnown(u.Records, part.Records)
	u.Disk = sumOfKnown(u.Disk, part.Disk)
	u.Bucket = sumOfKnown(u.Bucket, part.Bucket)
}

// sortKeys has the values of the field sort in lists of topics and partitions.
var sortKeys = map[string]func(usage) float64{
	"records": func(u usage) float64 { return float64(u.Records) },
	"disk":    func(u usage) float64 { return float64(u.Disk) },
	"bucket":  func(u usage) float64 { return float64(u.Bucket) },
	"rate":    func(u usage) float64 { return u.Rate },
}

func (v *visit) usageOf(partitions []partition,
	logs map[kafkaops.PartitionName]kafkaops.LogRange) map[kafkaops.PartitionName]usage {
	ctx, cancel := context.WithTimeout(v.ctx, brokerTime)
	defer cancel()
	sizes := kafkaops.SizesOf(ctx, v.client, partitions)

	all := map[kafkaops.PartitionName]usage{}
	missing := new(int64(unknown))
	for _, p := range partitions {
		size := sizes[p.Topic][p.Partition]
		all[p.PartitionName] = usage{Records: logs[p.PartitionName].Records(), Disk: *cmp.Or(size.Disk, missing),
			Bucket: *cmp.Or(size.Bucket, missing)}
	}
	return all
}
