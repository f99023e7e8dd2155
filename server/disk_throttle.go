package server

import (
	"time"

	"varve/ingest"
	"varve/internal/base/diskspace"
	"varve/quota"
)

// diskSpace is the cause of pauses for which no quota is configured: uploads lag, and a disk fills.
var diskSpace = &budget{share: quota.Share{Name: "disk_space"}}

// chargeDisks charges the records for partitions that upload to their log directories, and returns
// how long the producer has to pause.
func (s *Server) chargeDisks(parts []ingest.PartitionRequest) (pause time.Duration) {
	for _, d := range s.cfg.Dirs {
		space := diskspace.Of(d.Path())
		if space.Status().Rate == 0 {
			continue
		}
		bytes := 0
		for i := range parts {
			p, err := s.cfg.Partitions.Partition(parts[i].TopicPartition)
			if err == nil && parts[i].Refused == nil && p.TakesWrites() &&
				p.Log().Dir() == d && p.Config().Offloads() {
				bytes += len(parts[i].Records)
			}
		}
		if bytes > 0 {
			pause = max(pause, space.Charge(bytes, s.now()))
		}
	}
	return pause
}

// pauseForDisks throttles the client of x as chargeDisks has said, also if it has no quota.
func (c *conn) pauseForDisks(x *exchange) {
	if x.request.diskPause == 0 || c.isFromBroker(x) {
		return
	}
	if x.bill == nil {
		x.billSpace = bill{terms: &terms{}, conn: c}
		x.bill = &x.billSpace
	}
	x.bill.pause(diskSpace, x.request.diskPause, c.server.now())
}
