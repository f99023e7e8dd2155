package exporter

import (
	"fmt"
	"strconv"

	"varve/internal/base/metriclabel"
	"varve/metadata"
	"varve/replica"
)

// addCluster adds brokers and topics, if this broker is the controller.
func (e *Exporter) addCluster(s *scrape, im *metadata.Image) {
	if im.Controller != e.cfg.Self {
		return
	}

	serving := 0
	for _, b := range im.Brokers {
		if b.Fenced {
			continue
		}
		serving++
		address := metriclabel.Of(fmt.Sprintf("%s:%d", b.Host, b.Port))
		s.add(brokerInfo, s.labelsOf(brokerInfo, strconv.Itoa(int(b.ID)), address), 1)
	}
	s.add(brokers, nil, float64(serving))

	for _, t := range im.Topics {
		s.add(topicPartitions, s.labelsOf(topicPartitions, t.Name), float64(len(t.Partitions)))
	}
}

// addPartitions adds the partitions that this broker leads. The controller also adds those that
// have no leader.
func (e *Exporter) addPartitions(s *scrape, im *metadata.Image) {
	for _, t := range im.Topics {
		for _, state := range t.Partitions {
			teller := state.Leader
			if teller == metadata.NoBroker {
				teller = im.Controller
			}
			if teller != e.cfg.Self {
				continue
			}

			l := s.partitionLabels(t.Name, state.Partition)
			addReplicas(s, l, state)
			if p := e.led(state.TopicPartition); p != nil {
				addLed(s, l, state, p)
			}
		}
	}
}

// addReplicas adds what the image says of a partition.
func addReplicas(s *scrape, l labels, state *metadata.Partition) {
	replicas := float64(len(state.Replicas))
	inSync := float64(len(state.ISR))
	s.add(partitionReplicas, l, replicas)
	s.add(replicasCount, l, replicas)
	s.add(partitionInSync, l, inSync)
	s.add(inSyncCount, l, inSync)
	s.add(partitionUnderReplicated, l, oneIf(state.UnderReplicated()))
	s.add(underReplicated, l, oneIf(state.UnderReplicated()))

	s.add(partitionPreferred, l, oneIf(replicas > 0 && state.Leader == state.Replicas[0]))
	if state.Leader != metadata.NoBroker {
		s.add(partitionLeader, l, float64(state.Leader))
	}
}

// addLed adds what only the leader knows of a partition.
func addLed(s *scrape, l labels, state *metadata.Partition, p *replica.Partition) {
	needed := min(int(p.Config().MinInsyncReplicas), len(state.Replicas)-len(state.Adding))
	s.add(partitionUnderMinISR, l, oneIf(len(state.ISR) < needed))
	s.add(partitionAtMinISR, l, oneIf(len(state.ISR) == needed))

	// The high watermark of a new leader may lie below the one that its predecessor has told.
	// Dashboards take its rate, and would show a step back as a great many records.
	caught := p.Caught()
	offsets := p.Offsets()
	s.add(partitionStart, l, float64(offsets.LogStart))
	if caught {
		s.add(partitionEnd, l, float64(offsets.HighWatermark))
	}
}

// addLogs adds the replicas on this broker's disks, whether they lead or follow.
func (e *Exporter) addLogs(s *scrape) {
	// The log of a deleted topic may still be open beside that of a new one with the same name.
	im := e.cfg.Image()
	e.cfg.Partitions.All(func(p *replica.Partition) {
		t := im.Topics[p.Key().TopicID]
		if t == nil {
			return
		}

		l := s.partitionLabels(t.Name, p.Key().Partition)
		log := p.Log()
		s.add(logSize, l, float64(log.Size()))
		s.add(logSegments, l, float64(log.Sealed()+1))
		s.add(logStart, l, float64(log.LogStart()))
		s.add(logEnd, l, float64(log.End()))
	})
}

func (s *scrape) partitionLabels(topic string, partition int32) labels {
	return s.labelsOf(logSize, topic, strconv.Itoa(int(partition)))
}
