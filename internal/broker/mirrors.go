package broker

import (
	"cmp"
	"context"

	"varve/internal/admin"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/mirror"
	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
	"varve/internal/registry/mirrored"
	"varve/internal/registry/rest"
	"varve/metadata"
)

func (b *broker) wireMirrors() error {
	b.copier = mirror.NewCopier(mirror.CopierConfig{Broker: b.current, Image: b.publisher.Image, Store: b.store,
		Partitions: b.partitions, Fetch: b.fetcher.Fetch, Memory: b.memory.Mirrors, Log: b.log})
	schemas, err := client.New("http://this-broker", rest.InProcess(b.registry, admin.Superuser{}))
	b.mirrors = &mirror.Controller{Cluster: mirror.Cluster{Config: b.cfg, Store: b.store, Ask: b.letterPeers.Ask},
		Image: b.publisher.Image, Registry: schemas}
	b.reg.MustRegister(b.mirrors)
	return err
}

// probeSource serves protocol.MirrorProbe.
func (b *broker) probeSource(ctx context.Context, name string) any {
	return mirror.ProbeSource(ctx, b.cfg.MirrorSources, name)
}

// mirrorContext returns the registry context that a mirror has given to a topic, or nothing.
func (b *broker) mirrorContext(topic string) string {
	return mirrored.TopicOf(b.publisher.Image().ByName[topic]).NamedContext()
}

// awaitSchemas waits for the next import if a topic's schemas come from a mirror's source.
func (b *broker) awaitSchemas(ctx context.Context, topic metadata.TopicID) error {
	im := b.publisher.Image()
	t := mirrorstate.TopicOf(im.Topics[topic])
	if t == nil || !t.State.IsReadOnly() {
		return nil
	}
	link := mirrored.Importer(im, cmp.Or(t.SchemaContext, catalog.DefaultContext))
	if link == nil || link.Name != t.Link {
		return nil
	}
	return mirror.AwaitImport(ctx, b.store, link, t.Source)
}
