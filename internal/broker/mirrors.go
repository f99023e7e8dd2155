package broker

import (
	"cmp"
	"context"

	"varve/internal/admin"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/mirror"
	"varve/internal/registry/client"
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

// schemaMirror returns the name of the link that assigns schema ids, or nothing.
func (b *broker) schemaMirror() string {
	return cmp.Or(mirrorstate.SchemaLink(b.publisher.Image()), &mirrorstate.Link{}).Name
}

// awaitSchemas waits for the next import if a topic's schemas come from a mirror's source.
func (b *broker) awaitSchemas(ctx context.Context, topic metadata.TopicID) error {
	im := b.publisher.Image()
	t, link := mirrorstate.TopicOf(im.Topics[topic]), mirrorstate.SchemaLink(im)
	if t == nil || link == nil || t.Link != link.Name || !t.State.IsReadOnly() {
		return nil
	}
	return mirror.AwaitSchemas(ctx, b.store, link)
}
