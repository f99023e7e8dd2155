package mirrored

import (
	"cmp"
	"maps"
	"slices"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/registry/catalog"
	"varve/metadata"
)

// localIDStep is the unit of MinLocalID.
const localIDStep = 1_000_000

// RootOf returns the context into which a link imports the default context of its source.
func RootOf(link *mirrorstate.Link) string { return cmp.Or(link.SchemaContext, catalog.DefaultContext) }

// Links returns all links, sorted by name.
func Links(im *metadata.Image) (links []*mirrorstate.Link) {
	for _, name := range slices.Sorted(maps.Keys(im.BrokerConfigs[mirrorstate.StoreID])) {
		links = append(links, mirrorstate.LinkOf(im, name))
	}
	return links
}

// Importer returns the link that is filling the contexts of a root, or nil. Of several it returns the first.
func Importer(im *metadata.Image, root string) *mirrorstate.Link {
	for _, link := range Links(im) {
		if link.ImportsSchemas() && RootOf(link) == root && link.InUse(mirrorstate.Topics(im)[link.Name]) {
			return link
		}
	}
	return nil
}

// A Claim says that the ids below a root are those of a source.
type Claim struct {
	Root          string
	Link, Cluster string
	// Implied says that it is of a link or topic from before feature.MirrorContexts, which notes no context.
	Implied bool
}

// Claims returns the distinct claims of links and topics, also of deleted topics that can be restored.
func Claims(im *metadata.Image) map[Claim]bool {
	claims := map[Claim]bool{}
	for _, link := range Links(im) {
		if link.SchemaContext != "" || link.Schemas {
			claims[Claim{RootOf(link), link.Name, link.Cluster, link.SchemaContext == ""}] = true
		}
	}
	for _, t := range im.Topics {
		if origin, ok := mirrorstate.OriginOf(t); ok && !origin.SchemasUnknown {
			root := cmp.Or(origin.SchemaContext, catalog.DefaultContext)
			claims[Claim{root, origin.Link, origin.Cluster, origin.SchemaContext == ""}] = true
		}
	}
	return claims
}

// Keeps reports whether clients can read a schema by its id even after its permanent deletion, because the records
// of a mirror may have that id.
func Keeps(im *metadata.Image, sc *catalog.Schema) bool {
	if sc == nil || !sc.Imported {
		return false
	}
	if catalog.RootOf(sc.Context) != catalog.DefaultContext {
		return true
	}
	for claim := range Claims(im) {
		if claim.Root == catalog.DefaultContext {
			return true
		}
	}
	return false
}

// IsWrittenHere reports whether a subject is that of a topic which producers write to in this cluster.
func IsWrittenHere(im *metadata.Image, subject string) bool {
	name, _, ok := catalog.CutField(subject)
	t := im.ByName[name]
	return ok && t != nil && !mirrorstate.StateOf(t).IsReadOnly() &&
		catalog.RootOf(TopicOf(t).Context) == catalog.RootOf(catalog.ContextOf(subject))
}

// FollowedBy returns the link whose source decides about the versions of a subject, or nil.
func FollowedBy(im *metadata.Image, state *catalog.State, subject string) *mirrorstate.Link {
	link := Importer(im, catalog.RootOf(catalog.ContextOf(subject)))
	if link == nil || link.SchemaContext == "" { // an older link shares its ids with nobody
		return link
	}
	if IsWrittenHere(im, subject) {
		return nil
	}

	if name, _, ok := catalog.CutField(subject); ok {
		if t := mirrorstate.TopicOf(im.ByName[name]); t != nil && t.Link == link.Name {
			return link
		}
	}
	for _, v := range state.Versions(subject, catalog.Filter{Deleted: true}) {
		if sc := state.Schema(state.Entry(v).Key()); sc != nil && sc.Imported {
			return link
		}
	}
	return nil
}

// MinLocalID returns the id above which new schemas of a subject must lie, or 0. Where a source gives out ids too, it
// leaves that at least half a million more.
func MinLocalID(im *metadata.Image, state *catalog.State, subject string) int32 {
	context := catalog.ContextOf(subject)
	root := catalog.RootOf(context)
	shared := root != catalog.DefaultContext || TopicOfSubject(im, subject).Unknown
	for claim := range Claims(im) {
		shared = shared || claim.Root == root && !claim.Implied
	}
	if !shared {
		return 0
	}

	steps := (int64(state.MaxImportedID(context)) + localIDStep*3/2) / localIDStep
	return int32(min(steps*localIDStep, catalog.MaxReservedID))
}
