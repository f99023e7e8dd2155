package broker

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/table/glue"
	"varve/internal/table/iceberg"
	"varve/internal/table/publish"
	"varve/metadata"
)

// wireGlue builds what publishes tables to AWS Glue, if that is asked for.
func (b *broker) wireGlue(ctx context.Context) error {
	if b.cfg.TableGlueURL != "" {
		if err := b.wirePublisher(ctx); err != nil {
			return err
		}
	}

	b.reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "varve_table_publish_failing",
		Help: "Tables of this broker whose last update in AWS Glue has failed."}, b.countUnpublished))
	return nil
}

func (b *broker) wirePublisher(ctx context.Context) error {
	address, err := glue.ParseURL(b.cfg.TableGlueURL, b.cfg.BucketURL)
	if err != nil {
		return err
	}
	client, err := glue.New(ctx, address)
	if err != nil {
		return err
	}

	p := publish.New(publish.Config{Self: metadata.BrokerID(b.cfg.NodeID), Catalog: client, Store: b.store.Tables(),
		Image: b.publisher.Image, List: b.tables.listing.List, Location: b.glueLocation, CheckOwner: b.checkTableOwner,
		Now: time.Now, Logger: b.log})
	b.tables.glue = client
	b.tables.publisher = p
	b.tables.jobs = append(b.tables.jobs, p.Jobs()...)
	return nil
}

// glueLocation fails once the bucket has moved to a store without S3's API.
func (b *broker) glueLocation() (iceberg.Location, error) {
	if _, err := glue.ParseURL(b.cfg.TableGlueURL, b.location.URL()); err != nil {
		return "", err
	}
	return b.tableLocation(), nil
}

func (b *broker) countUnpublished() float64 {
	if b.tables.publisher == nil {
		return 0
	}
	return float64(b.tables.publisher.Failing())
}
