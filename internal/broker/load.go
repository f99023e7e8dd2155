package broker

import (
	"context"
	"time"

	"varve/internal/base/diskspace"
	"varve/internal/base/jobs"
	"varve/internal/base/vfs"
	"varve/internal/broker/loadreport"
	"varve/metadata"
	"varve/replica"
)

// loadJob reports this broker's disks, sizes and traffic to the planner.
func (b *broker) loadJob() jobs.Job {
	var reporter loadreport.Reporter
	var epoch metadata.BrokerEpoch
	var regressions int
	return jobs.Job{Name: "load-report", Every: loadreport.Interval, RunOnce: func(ctx context.Context) error {
		im := b.publisher.Image()
		if epoch != b.node.Epoch() || regressions != im.Regressions {
			epoch, regressions = b.node.Epoch(), im.Regressions
			reporter.Resend()
		}
		partitions, due := reporter.Next(b.sampleReplicas(im), time.Now())
		if !due {
			return nil
		}

		load := metadata.BrokerLoad{Partitions: partitions}
		load.DiskBytes, load.FreeBytes = b.diskSpace()
		err := b.store.ReportLoad(ctx, metadata.BrokerID(b.cfg.NodeID), epoch, load)
		if err != nil {
			reporter.Resend()
		}
		return err
	}}
}

func (b *broker) sampleReplicas(im *metadata.Image) map[metadata.TopicPartition]loadreport.Sample {
	samples := map[metadata.TopicPartition]loadreport.Sample{}
	b.partitions.All(func(p *replica.Partition) {
		state, log := im.Partition(p.Key()), p.Log()
		if state == nil || log == nil {
			return
		}
		s := loadreport.Sample{BytesIn: p.Traffic().BytesIn.Load(), BytesOut: p.Traffic().BytesOut.Load(),
			Leads: int32(state.Leader) == b.cfg.NodeID}

		var uploaded int64 // a new replica begins there
		if b.reader != nil && p.Config().RemoteStorage {
			uploaded = b.tier.TieredEnd(p.Key())
		}
		for _, segment := range log.Segments() {
			s.LocalBytes += segment.Bytes
			if segment.EndOffset > uploaded {
				s.MoveBytes += segment.Bytes
			}
		}
		s.LocalBytes = max(s.LocalBytes-diskspace.Of(log.DirPath()).Status().Cached[log.Name()], 0) // see diskSpace
		samples[p.Key()] = s
	})
	return samples
}

// diskSpace sums over the file systems of the log directories that work. It returns zeros if one
// does not tell. Local copies that fill a small disk count as free, since they make way for any replica.
func (b *broker) diskSpace() (total, free int64) {
	seen := map[uint64]bool{}
	for _, d := range b.dirs {
		if d.Failure() != nil || d.Stuck() {
			continue
		}
		device, used, usable, ok := vfs.Usage(d.Path())
		if !ok {
			return 0, 0
		}
		free += diskspace.Of(d.Path()).Status().CachedBytes()
		if b.cfg.LogDirMaxBytes >= 0 && b.cfg.LogDirMaxBytes < used+usable {
			size, left := diskspace.Space(d.Path())
			total, free = total+size, free+left
		} else if !seen[device] {
			seen[device] = true
			total, free = total+used+usable, free+usable
		}
	}
	return total, min(free, total)
}
