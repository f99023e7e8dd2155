package broker

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/procfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/exporter"
	"varve/metadata"
	"varve/replica/transport"
)

// export registers the metrics of partitions, groups and disks. The function that it returns finds
// out the lag of groups until ctx ends.
func (b *broker) export(ctx context.Context) func() {
	// On the connections of transactions, a long response would hold up their markers.
	self := metadata.BrokerID(b.cfg.NodeID)
	others := transport.NewPeers(b.dialer, fmt.Sprintf("varve-%d-metrics", self), b.publisher.Image)
	ask := func(ctx context.Context, to metadata.BrokerID, req kmsg.Request) (kmsg.Response, error) {
		if to == self {
			return b.peers.Ask(ctx, to, req)
		}
		return others.Ask(ctx, to, req)
	}

	cfg := exporter.Config{Self: self, Broker: b.current, Image: b.clientImage,
		Replaced:   func() bool { return b.node.Replaced() || b.node.Usurped(b.publisher.Image()) },
		Partitions: b.partitions, Offsets: b.store, Members: b.groups.Members, Ask: ask, Logger: b.log,
		ShareStats: b.shareStats}
	if b.reader != nil {
		cfg.Tier = b.tier
	}

	e := exporter.New(cfg)
	if b.reg != nil {
		b.reg.MustRegister(e, diskTraffic{})
	}
	return func() {
		defer others.Close()
		e.Run(ctx)
	}
}

// diskTraffic is a prometheus.Collector of what this process has read from disks and written to
// them. Only Linux tells that.
type diskTraffic struct{}

// These only grow. They are gauges all the same, as the JMX exporter makes them of Kafka's.
var (
	diskRead = prometheus.NewDesc("kafka_server_kafkaserver_linux_disk_read_bytes",
		"Bytes that this process has read from disks, not from the page cache. Linux only.", nil, nil)
	diskWritten = prometheus.NewDesc("kafka_server_kafkaserver_linux_disk_write_bytes",
		"Bytes that this process has written to disks. Linux only.", nil, nil)
)

// Describe is for prometheus.Collector.
func (diskTraffic) Describe(descs chan<- *prometheus.Desc) {
	descs <- diskRead
	descs <- diskWritten
}

// Collect is for prometheus.Collector. Where the system does not tell, there are no series.
func (diskTraffic) Collect(metrics chan<- prometheus.Metric) {
	process, err := procfs.Self()
	if err != nil {
		return
	}
	if io, err := process.IO(); err == nil {
		metrics <- prometheus.MustNewConstMetric(diskRead, prometheus.GaugeValue, float64(io.ReadBytes))
		metrics <- prometheus.MustNewConstMetric(diskWritten, prometheus.GaugeValue, float64(io.WriteBytes))
	}
}
