package mirrorops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/uuid"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/client/aclprobe"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/mirror"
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
	switch {
	case r.ACLs && r.Prefix != "":
		return errors.New("ACLs cannot be copied with a prefix: they would name other topics")
	case r.Rate != 0 && r.Rate < 1000:
		return errors.New("the rate must be at least 1000 bytes a second, or 0 for no limit")
	case slices.ContainsFunc(slices.Collect(maps.Keys(r.Settings)), config.IsReserved):
		return errors.New("the settings varve.mirror.* cannot be given")
	case old != nil && old.Prefix != r.Prefix:
		return fmt.Errorf("mirror %s has the prefix %q, which cannot change", r.Name, old.Prefix)
	case old != nil && !r.Update && !old.Equal(r.Options):
		return fmt.Errorf("mirror %s exists with other options: `update` replaces them", r.Name)
	}
	return im.CheckLevel(feature.Mirrors)
}

// Create makes a link and its first topics. It changes nothing if it finds a problem.
func Create(ctx context.Context, c mirror.Cluster, im *metadata.Image, req CreateRequest,
	say func(string)) (Change, error) {
	old, result := mirrorstate.LinkOf(im, req.Name), Change{DryRun: req.DryRun, Topics: []TopicChange{}}
	link := new(*cmp.Or(old, &mirrorstate.Link{Name: req.Name, ID: uuid.New()}))
	link.Options = req.Options
	if err := req.check(im, old); err != nil {
		return result, err
	}

	v, err := c.Connect(ctx, im, link)
	if err != nil {
		return result, err
	}
	defer v.Close()

	link.Cluster = cmp.Or(link.Cluster, v.SourceID)
	created := map[string]uuid.UUID{}
	if err := cmp.Or(v.CheckSource(ctx),
		c.Store.LoadMirrorState(ctx, link.ID, mirrors.Created, &created)); err != nil {
		return result, err
	}
	if err := v.PlanSchemas(ctx, old, new(plan.Plan)); err != nil {
		return result, err
	}
	added, problems := v.NewTopics(created)
	edits, more := v.Plan(ctx, added)
	problems = append(slices.Concat(problems, more), v.Source.CheckReadable(ctx, v.SourcesOf(added)))
	if err := cmp.Or(problems...); err != nil {
		return result, err
	}

	warn(ctx, v, added, say)
	for _, e := range edits {
		result.Topics = append(result.Topics, TopicChange{Topic: e.Name, State: mirrorstate.Following})
		say(fmt.Sprintf("topic %s: %s, retention.ms=%s, cleanup.policy=%s", e.Name,
			textfmt.Count(len(e.Starts), "partition"), e.Configs["retention.ms"], e.Configs["cleanup.policy"]))
	}
	if err := c.Store.EditMirror(ctx, mirrors.Edit{From: old, To: link, DryRun: req.DryRun}); err != nil || req.DryRun {
		return result, err
	}
	if !link.Paused {
		if err := cmp.Or(append([]error{v.SyncACLs(ctx)}, v.SyncTopics(ctx, true)...)...); err != nil {
			return result, fmt.Errorf("the mirror was created, and brokers keep trying: %w", err)
		}
	}
	say(fmt.Sprintf("mirror %s has %s: see varve mirror status %[1]s", link.Name,
		textfmt.Count(len(v.Local)+len(added), "topic")))
	return result, nil
}

func warn(ctx context.Context, v *mirror.View, added []*mirrorstate.Topic, say func(string)) {
	if err := aclprobe.SeesAll(ctx, v.Source.Client); err != nil {
		say(fmt.Sprintf("warning: at the source, %v. What is hidden is not copied", err))
	}
	if len(added)+len(v.Local) == 0 {
		say("warning: no topic of the source matches yet")
	}
	if slices.ContainsFunc(added, func(t *mirrorstate.Topic) bool { return t.TopicID == uuid.Nil }) {
		say("warning: the source has no topic ids, so only its records show that a topic was created again")
	}
	if v.Link.Paused || len(v.In(mirrorstate.Paused)) > 0 {
		say("what is paused stays so until varve mirror resume " + v.Link.Name)
	}
}
