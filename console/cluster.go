package console

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/kafkaops"
)

// findingsPerPage bounds a list of partitions in trouble. A dead broker may have thousands.
const findingsPerPage = 25

// maxMoves bounds the list of running moves.
const maxMoves = 50

type clusterPage struct {
	Health
	Healthy  bool
	Troubled int // partitions with a finding, those of hidden topics too
	Hidden   int // findings about topics that the person may not describe
	Pager    pager
	Live     int // brokers
	Disks    []disk

	Progress              []kafkaops.MoveProgress // of the first moves in topics that the person may describe
	OtherMoves            int
	MaxReplicas, MaxLeads int // of a broker: the scales of the bars
}

// DiskUsed returns how many percent of a broker's fullest disk are used, or unknown.
func (p clusterPage) DiskUsed(broker int32) int64 {
	used := int64(unknown)
	for _, d := range p.Disks {
		if d.Broker == broker && d.Trouble == "" && d.Total > 0 {
			used = max(used, d.Used())
		}
	}
	return used
}

// A disk is a log directory of a broker.
type disk struct {
	Broker      int32
	Path        string
	Total, Free int64
	Trouble     string // why the sizes are not known
}

// Used returns how many percent of the disk are used.
func (d disk) Used() int64 { return (d.Total - d.Free) * 100 / max(d.Total, 1) }

// home leads to the cluster, or to the topics for a person who may not describe the cluster.
func (v *visit) home() error {
	if !v.may(toDescribe, theCluster) {
		return v.redirect(link("topics"))
	}
	return v.cluster()
}

func (v *visit) cluster() error {
	if err := v.require(toDescribe, theCluster); err != nil {
		return err
	}

	page := clusterPage{Health: v.console.cfg.Cluster.Health(v.ctx, "")}
	page.Troubled = len(page.Findings)
	page.Healthy = page.Troubled == 0 && len(page.Reasons) == 0
	shown := slices.DeleteFunc(page.Findings, func(f Finding) bool { return !v.may(toDescribe, onTopic(f.Topic)) })
	page.Hidden = page.Troubled - len(shown)
	page.Findings, page.Pager = paged(v, shown, findingsPerPage)

	disks := make([][]disk, len(page.Brokers))
	var asking sync.WaitGroup
	asking.Go(func() { page.Progress = v.measureMoves(page.Moves) })
	for i, b := range page.Brokers {
		page.MaxReplicas, page.MaxLeads = max(page.MaxReplicas, b.Replicas), max(page.MaxLeads, b.Leads)
		if b.Live {
			page.Live++
			asking.Go(func() { disks[i] = v.disksOf(b.ID) })
		}
	}
	asking.Wait()
	page.Disks = slices.Concat(disks...)
	page.OtherMoves = len(page.Moves) - len(page.Progress)
	return v.show("cluster", "cluster", "Cluster", page)
}

func (v *visit) measureMoves(moves []kafkaops.Move) []kafkaops.MoveProgress {
	ctx, cancel := context.WithTimeout(v.ctx, brokerTime)
	defer cancel()
	shown := slices.DeleteFunc(slices.Clone(moves),
		func(m kafkaops.Move) bool { return !v.may(toDescribe, onTopic(m.Topic)) })
	return kafkaops.MeasureMoves(ctx, kadm.NewClient(v.client), shown[:min(len(shown), maxMoves)])
}

// disksOf asks a broker for its log directories. If it does not answer, one disk says why.
func (v *visit) disksOf(broker int32) []disk {
	ctx, cancel := context.WithTimeout(v.ctx, brokerTime)
	defer cancel()
	request := kmsg.NewPtrDescribeLogDirsRequest()
	request.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil would list every partition
	answer, err := request.RequestWith(ctx, v.broker(broker))
	if err == nil {
		err = errorOf(answer.ErrorCode, nil)
	}
	if err != nil {
		return []disk{{Broker: broker, Trouble: problemOf(err).text}}
	}

	var disks []disk
	for _, dir := range answer.Dirs {
		d := disk{Broker: broker, Path: dir.Dir, Total: dir.TotalBytes, Free: dir.UsableBytes}
		if dir.ErrorCode != 0 {
			d.Trouble = "This directory has failed. The broker's log says why."
		}
		disks = append(disks, d)
	}
	return disks
}
