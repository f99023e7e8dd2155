package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/internal/base/textfmt"
	"varve/internal/client/aclprobe"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/protocol"
	"varve/internal/store/mirrors"
	"varve/metadata"
)

// A CreateRequest asks for a link. Repeating it is harmless.
type CreateRequest struct {
	Name string `json:"name"`
	mirrorstate.Options
	Update bool `json:"update,omitempty"` // replace the options of an existing link
	DryRun bool `json:"dry_run"`
}

func (r CreateRequest) check(im *metadata.Image, old *mirrorstate.Link) error {
	switch other := mirrorstate.SchemaLink(im); {
	case r.ACLs && r.Prefix != "":
		return errors.New("ACLs cannot be copied with a prefix: they would name other topics")
	case r.Rate != 0 && r.Rate < 1000:
		return errors.New("the rate must be at least 1000 bytes a second, or 0 for no limit")
	case slices.ContainsFunc(slices.Collect(maps.Keys(r.Settings)), config.IsReserved):
		return errors.New("the settings varve.mirror.* cannot be given")
	case r.Schemas && other != nil && other.Name != r.Name:
		return fmt.Errorf("mirror %s copies schemas already, and ids would collide", other.Name)
	case old != nil && old.Prefix != r.Prefix:
		return fmt.Errorf("mirror %s has the prefix %q, which cannot change", r.Name, old.Prefix)
	case old != nil && !r.Update && !old.Equal(r.Options):
		return fmt.Errorf("mirror %s exists with other options: `update` replaces them", r.Name)
	}
	return im.CheckLevel(feature.Mirrors)
}

// Create makes a link and its first topics. It changes nothing if it finds a problem.
func (c Cluster) Create(ctx context.Context, im *metadata.Image, req CreateRequest, say func(string)) (Change, error) {
	old, result := mirrorstate.LinkOf(im, req.Name), Change{DryRun: req.DryRun, Topics: []TopicChange{}}
	link := new(*cmp.Or(old, &mirrorstate.Link{Name: req.Name, ID: uuid.New()}))
	link.Options = req.Options
	if err := req.check(im, old); err != nil {
		return result, err
	}
	conn := &connection{dir: c.Config.MirrorSources, name: req.Name}
	defer conn.close()
	v, err := c.look(ctx, conn, im, link)
	if err != nil {
		return result, err
	}
	link.Cluster = cmp.Or(link.Cluster, v.cluster)
	created := map[string]uuid.UUID{}
	if err := cmp.Or(v.checkSource(ctx, conn),
		c.Store.LoadMirrorState(ctx, link.ID, mirrors.Created, &created)); err != nil {
		return result, err
	}
	added, problems := v.newTopics(created)
	edits, more := v.plan(ctx, added)
	problems = append(slices.Concat(problems, more), v.source.CheckReadable(ctx, v.sourcesOf(added)))
	if err := cmp.Or(problems...); err != nil {
		return result, err
	}

	v.warn(ctx, added, say)
	for _, e := range edits {
		result.Topics = append(result.Topics, TopicChange{Topic: e.Name, State: mirrorstate.Following})
		say(fmt.Sprintf("topic %s: %s, retention.ms=%s, cleanup.policy=%s", e.Name,
			textfmt.Count(len(e.Starts), "partition"), e.Configs["retention.ms"], e.Configs["cleanup.policy"]))
	}
	if err := c.Store.EditMirror(ctx, mirrors.Edit{From: old, To: link, DryRun: req.DryRun}); err != nil || req.DryRun {
		return result, err
	}
	if !link.Paused {
		if err := cmp.Or(append([]error{v.syncACLs(ctx)}, v.syncTopics(ctx, true)...)...); err != nil {
			return result, fmt.Errorf("the mirror was created, and brokers keep trying: %w", err)
		}
	}
	say(fmt.Sprintf("mirror %s has %s: see varve mirror status %[1]s", link.Name,
		textfmt.Count(len(v.local)+len(added), "topic")))
	return result, nil
}

func (v *view) warn(ctx context.Context, added []*mirrorstate.Topic, say func(string)) {
	if err := aclprobe.SeesAll(ctx, v.source.Client); err != nil {
		say(fmt.Sprintf("warning: at the source, %v. What is hidden is not copied", err))
	}
	if len(added)+len(v.local) == 0 {
		say("warning: no topic of the source matches yet")
	}
	if slices.ContainsFunc(added, func(t *mirrorstate.Topic) bool { return t.TopicID == uuid.Nil }) {
		say("warning: the source has no topic ids, so only its records show that a topic was created again")
	}
	if v.link.Paused || len(v.in(mirrorstate.Paused)) > 0 {
		say("what is paused stays so until varve mirror resume " + v.link.Name)
	}
}

// checkSource makes sure that all live brokers reach the same other cluster, with the permissions that the link needs.
func (v *view) checkSource(ctx context.Context, conn *connection) error {
	if v.cluster == protocol.ClusterID(v.image.ClusterID) {
		return fmt.Errorf("%s.properties leads to this very cluster", v.link.Name)
	}
	var probes errgroup.Group
	for id := range v.image.Brokers {
		if !v.image.Live(id) {
			continue
		}
		probes.Go(func() error {
			req := &kmsg.WriteTxnMarkersRequest{Version: 2}
			protocol.MirrorProbe.Set(&req.UnknownTags, []byte(v.link.Name))
			var found Probe
			resp, err := v.Ask(ctx, id, req)
			if err == nil {
				err = protocol.MirrorProbe.GetJSON(&resp.(*kmsg.WriteTxnMarkersResponse).UnknownTags, &found)
			}
			if problem := cmp.Or(problemOf(err), found.Problem); problem != "" {
				return fmt.Errorf("broker %d: %s", id, problem)
			} else if found.Cluster != v.link.Cluster {
				return fmt.Errorf("on broker %d, %s.properties leads to cluster %q instead of %q", id, v.link.Name,
					found.Cluster, v.link.Cluster)
			}
			return nil
		})
	}
	err := probes.Wait()
	if err == nil && v.link.ACLs {
		if _, err = v.source.ACLs(ctx); err != nil {
			err = fmt.Errorf("reading the source's ACLs, which takes Describe on its cluster: %w", err)
		}
	}
	if err == nil && v.link.Schemas {
		_, err = conn.readSchemas(ctx)
	}
	return err
}
