package kafkaops

import (
	"testing"

	"varve/internal/share/sharestats"
)

func TestShareTotalsAreUnknownIfOnePartitionIs(t *testing.T) {
	t.Parallel()
	started, fresh := PartitionName{"jobs", 0}, PartitionName{"jobs", 1}
	g := Group{IsShare: true, Committed: Offsets{started: 2}, backlog: Offsets{started: 3, fresh: Unknown}}
	all := g.Progress([]PartitionInfo{{PartitionName: started}, {PartitionName: fresh}},
		map[PartitionName]LogRange{started: {End: 10}, fresh: {End: 10}})
	all[0].Share = &sharestats.Stats{InFlight: 1}

	if lag, _ := TotalLag(all[:1]); lag != 3 || TotalShareStats(all[:1]).InFlight != 1 {
		t.Errorf("one partition: backlog %d, %+v", lag, TotalShareStats(all[:1]))
	}
	if lag, _ := TotalLag(all); lag != Unknown || TotalShareStats(all) != nil {
		t.Errorf("both: backlog %d, %+v", lag, TotalShareStats(all))
	}
}

func TestFinishedRecordsDoNotExpire(t *testing.T) {
	t.Parallel()
	p := Progress{LogRange: LogRange{Start: 100, End: 110}, backlog: new(int64(11))} // 1 to 99 are finished
	if p.Expired() != 1 {
		t.Errorf("%d have expired", p.Expired())
	}
}
