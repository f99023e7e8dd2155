package mirrorops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/mirror"
	"varve/internal/store/mirrors"
	"varve/server"
)

// Resync copies a topic anew. The old copy, if there is one, gets another name.
func (o *Operation) Resync(ctx context.Context) error {
	if len(o.Topics) != 1 {
		return errors.New("name one topic")
	}
	v, err := o.connect(ctx)
	if err != nil {
		return err
	}
	defer v.Close()

	name := o.Topics[0]
	source := kafkasource.Find(v.Remote, strings.TrimPrefix(name, v.Link.Prefix))
	if source.Err != nil || source.Internal || v.Link.Prefix+source.Name != name {
		return cmp.Or(source.Err, fmt.Errorf("mirror %s cannot have a topic %s", o.Name, name))
	}

	old, err := o.planOldCopy(v, name)
	if err != nil {
		return err
	}
	next, err := v.PlanCopy(ctx, source, old)
	if err != nil {
		return err
	}
	o.Result.Plan.Change("topic %s is copied from its source's start: keys that were erased only here come back", name)
	if err := o.approve(); err != nil {
		return err
	}

	switch {
	case o.DryRun:
	case old == nil:
		err = o.Store.EditMirror(ctx, mirrors.Edit{Topics: []mirrors.TopicEdit{next}})
	default:
		old.Recreated = v.IsRecreated(old)
		err = o.stop(ctx, []*mirrorstate.Topic{old}, mirrorstate.FailingOver,
			func(stopped []*mirrorstate.Topic, ends mirrorstate.Checkpoints) error {
				return v.Replace(ctx, stopped[0], ends, o.KeepAs, &next)
			})
	}
	if err != nil {
		return err
	}

	if old != nil {
		o.note(o.KeepAs, mirrorstate.Detached)
	}
	o.note(name, mirrorstate.Following)
	return nil
}

// planOldCopy returns the topic that has a name now, or nil, and chooses o.KeepAs.
func (o *Operation) planOldCopy(v *mirror.View, name string) (*mirrorstate.Topic, error) {
	if o.Image.ByName[name] == nil {
		return nil, nil
	}
	chosen, err := o.choose("", readOnly...)
	if err != nil {
		return nil, err
	}

	old := chosen[0]
	o.KeepAs = cmp.Or(o.KeepAs, v.NameOfOldCopy(old, time.Now()))
	if o.Image.ByName[o.KeepAs] != nil {
		return nil, fmt.Errorf("give `keep_as` a free name for what %s has now, or delete that topic first", name)
	}
	if err := server.CheckTopicName(o.KeepAs); err != nil {
		return nil, err
	}

	o.Result.Plan.Change("topic %s gets the name %s, and keeps its records, table and ACLs. Its open transactions are "+
		"aborted", name, o.KeepAs)
	return old, nil
}
