package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/store/mirrors"
	"varve/metadata"
)

// SyncACLs adds the source's ACLs, and removes those that it has added and the source no longer has. It leaves the ACLs
// of promoted topics alone: people lock producers out of the source by changing them there.
func (v *View) SyncACLs(ctx context.Context) error {
	if !v.Link.ACLs || !v.Link.InUse(v.Local) {
		return nil
	}
	source, err := v.Source.ACLs(ctx)
	if err != nil {
		return fmt.Errorf("reading the source's ACLs, which takes Describe on its cluster: %w", err)
	}
	var made []metadata.ACL
	if err := v.Store.LoadMirrorState(ctx, v.Link.ID, mirrors.ACLs, &made); err != nil {
		return err
	}
	promoted := v.In(mirrorstate.Promoted)
	isFixed := func(a metadata.ACL) bool {
		return slices.ContainsFunc(promoted, func(t *mirrorstate.Topic) bool { return covers(a, t.Name) })
	}
	added := slices.DeleteFunc(without(source, cmp.Or(v.Image.Access, &metadata.Access{}).ACLs), isFixed)
	removed := slices.DeleteFunc(without(made, source), isFixed)

	// In this order, a crash leaves no ACL that the link does not know as its own.
	if len(removed) > 0 {
		err = v.Store.DeleteACLs(ctx, removed)
	}
	if err == nil && len(added)+len(removed) > 0 {
		err = v.Store.SaveMirrorState(ctx, v.Link.ID, mirrors.ACLs,
			append(without(made, removed), without(added, made)...))
	}
	if err == nil && len(added) > 0 {
		err = v.Store.CreateACLs(ctx, added)
	}
	return err
}

func covers(a metadata.ACL, topic string) bool {
	hasPrefix := a.Pattern == kmsg.ACLResourcePatternTypePrefixed && strings.HasPrefix(topic, a.Name)
	return a.Resource == kmsg.ACLResourceTypeTopic && (a.Name == topic || a.Name == "*" || hasPrefix)
}

// CopyACLs gives the name to the ACLs of the topic from, before its records appear under that name. Otherwise a
// denial would no longer hold, and readers would lose their permission.
func (c Cluster) CopyACLs(ctx context.Context, im *metadata.Image, from, to string) error {
	var copies []metadata.ACL
	for _, a := range cmp.Or(im.Access, &metadata.Access{}).ACLs {
		if covers(a, from) && !covers(a, to) {
			a.Pattern = kmsg.ACLResourcePatternTypeLiteral
			a.Name = to
			copies = append(copies, a)
		}
	}
	if copies == nil {
		return nil
	}
	return c.Store.CreateACLs(ctx, copies)
}

func without(all, others []metadata.ACL) []metadata.ACL {
	has := map[metadata.ACL]bool{}
	for _, a := range others {
		has[a] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(a metadata.ACL) bool { return has[a] })
}
