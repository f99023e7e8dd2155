package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"varve/internal/base/plan"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config/feature"
	"varve/internal/registry/catalog"
	"varve/internal/registry/changelog"
	"varve/internal/registry/importer"
	"varve/internal/registry/mirrored"
	"varve/metadata"
)

// PlanSchemas checks the source's registry for a link that is being created or changed, and sets its LinkSchemas. old
// is the link as it is stored, or nil. It stores nothing.
func (v *View) PlanSchemas(ctx context.Context, old *mirrorstate.Link, p *plan.Plan) error {
	return v.planSchemas(ctx, v.Image, old, v.Link, p)
}

func (c Cluster) planSchemas(ctx context.Context, im *metadata.Image, old, link *mirrorstate.Link, p *plan.Plan) error {
	if old != nil {
		link.LinkSchemas = old.LinkSchemas
	}
	if link.SchemaImport == "" && lacksContext(im, old, link) {
		return c.planWithoutContext(ctx, im, old, link, p)
	}

	named, err := c.fileOf(link.Name).namesRegistry()
	if err != nil {
		return err
	}
	before := link.LinkSchemas
	if link.SchemaContext == "" {
		link.SchemaContext = formerContext(im, link)
	}
	link.SchemaImport = mirrorstate.ImportOff
	if named || link.Schemas {
		link.SchemaImport = mirrorstate.ImportOn
		if err := c.planImport(ctx, im, link, p); err != nil {
			return err
		}
	}

	if link.LinkSchemas != before {
		c.describeSchemas(link, p)
	}
	return nil
}

// lacksContext reports whether a link stays in the format from before feature.MirrorContexts. One that has that
// format, or adopts topics that do, changes only when somebody turns on its option Schemas.
func lacksContext(im *metadata.Image, old, link *mirrorstate.Link) bool {
	switch {
	case im.CheckLevel(feature.MirrorContexts) != nil:
		return true
	case old != nil:
		return old.Schemas || !link.Schemas
	case link.Schemas || formerContext(im, link) != "":
		return false
	}
	return slices.ContainsFunc(mirrorstate.Topics(im)[link.Name], func(t *mirrorstate.Topic) bool {
		return t.Cluster == link.Cluster && t.State.IsReadOnly() && t.TopicSchemas == mirrorstate.TopicSchemas{}
	})
}

func (c Cluster) planWithoutContext(ctx context.Context, im *metadata.Image, old, link *mirrorstate.Link,
	p *plan.Plan) error {
	if !link.Schemas {
		if old == nil {
			p.Change("warning: imports no schemas without --schemas, so ids in its records are looked up in this " +
				"cluster's registry, where they may mean other schemas")
		}
		return nil
	}

	if other := mirrored.Importer(im, catalog.DefaultContext); other != nil && other.Name != link.Name {
		return fmt.Errorf("mirror %s copies schemas already, and ids would collide. Only a mirror that is created at "+
			"feature level %d gets its own ids", other.Name, feature.MirrorContexts)
	}
	if _, err := c.fileOf(link.Name).readSchemas(ctx); err != nil {
		return err
	}
	if old == nil || !old.Schemas {
		p.Change("imports the source's schemas into the default context, where nobody can register meanwhile")
	}
	return nil
}

// formerContext returns the context that the topics of a deleted link of the same name and source have, or nothing.
func formerContext(im *metadata.Image, link *mirrorstate.Link) string {
	for _, t := range mirrorstate.Topics(im)[link.Name] {
		if t.Cluster == link.Cluster && t.SchemaContext != "" && !isOfAnotherLink(im, link, t.SchemaContext) {
			return t.SchemaContext
		}
	}
	return ""
}

func isOfAnotherLink(im *metadata.Image, link *mirrorstate.Link, root string) bool {
	return slices.ContainsFunc(mirrored.Links(im), func(other *mirrorstate.Link) bool {
		return other.Name != link.Name && (other.SchemaContext != "" || other.Schemas) && mirrored.RootOf(other) == root
	})
}

// planImport reads the source's registry, and gives the link a context unless it has one.
func (c Cluster) planImport(ctx context.Context, im *metadata.Image, link *mirrorstate.Link, p *plan.Plan) error {
	source, err := c.fileOf(link.Name).readSchemas(ctx)
	if err != nil && link.Schemas {
		return err
	}
	if err != nil { // the file may be one for applications, with a registry that brokers cannot reach
		p.Change("warning: tables and promotions wait until the source's registry can be read: %s", ProblemOf(err))
	}
	if link.SchemaContext != "" {
		return nil
	}

	here, err := changelog.ReadState(ctx, c.Store.Registry())
	if err != nil {
		return fmt.Errorf("reading this cluster's registry: %w", err)
	}
	link.SchemaContext = chooseContext(im, link, source, here)
	return nil
}

// chooseContext returns the default context if it is free, and otherwise one that was never used.
func chooseContext(im *metadata.Image, link *mirrorstate.Link, source importer.Snapshot, here *catalog.State) string {
	source = source.At(importer.Place{Root: catalog.DefaultContext, Prefix: link.Prefix})
	free := !isOfAnotherLink(im, link, catalog.DefaultContext)
	taken := map[string]bool{}
	for claim := range mirrored.Claims(im) {
		taken[claim.Root] = true
		free = free && (claim.Root != catalog.DefaultContext || claim.Cluster == link.Cluster)
	}

	var shared []*catalog.Schema
	for _, sc := range here.AllSchemas() {
		root := catalog.RootOf(sc.Context)
		taken[root] = true
		if root == catalog.DefaultContext {
			shared = append(shared, sc)
		}
	}

	// The source's subjects must not become those of this cluster's topics, or of its mirrors.
	for _, name := range source.Scopes() {
		root := catalog.RootOf(catalog.ContextOf(name))
		free = free && (root == catalog.DefaultContext || !taken[root]) &&
			(link.Schemas || !mirrored.IsWrittenHere(im, name))
	}
	if free && source.HasAll(shared) {
		return catalog.DefaultContext
	}

	for _, name := range source.Scopes() {
		taken[catalog.RootOf(catalog.ContextOf(name))] = true
	}
	first := catalog.MirrorPrefix + strings.ReplaceAll(link.Name, ".", "-")
	own := first
	for n := 2; taken[own] || catalog.HoldsReusedIDs(own); n++ {
		own = fmt.Sprintf("%s-%d", first, n)
	}
	return own
}

// describeSchemas tells the user where the schemas of a link are.
func (c Cluster) describeSchemas(link *mirrorstate.Link, p *plan.Plan) {
	switch {
	case link.SchemaContext == "":
		p.Change("imports no schemas, so records with a schema id are not decoded here. If the source has a "+
			"registry, add %s to %s.properties", registryURL, link.Name)
		return
	case link.SchemaImport == mirrorstate.ImportOff:
		p.Change("imports no more schemas, because %s.properties lacks %s. Those that it has stay", link.Name,
			registryURL)
	case link.SchemaContext == catalog.DefaultContext:
		p.Change("imports the source's schemas into the default context: clients use the URL of this cluster's " +
			"registry. They can still register other subjects")
	default:
		p.Change("imports the source's schemas into the context %s: clients add /contexts/%[1]s to the URL of this "+
			"cluster's registry", link.SchemaContext)
	}
	if c.Config.Registry.Listen == "" {
		p.Change("for clients to read these schemas, set varve.registry.listen on the brokers")
	}
}
