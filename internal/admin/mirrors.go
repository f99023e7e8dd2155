package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/fork"
	"varve/internal/admin/mirrorops"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/mirror"
	"varve/metadata"
)

// A MirrorsRequest asks for the status of one mirror, or of all.
type MirrorsRequest struct {
	Name    string `json:"name,omitempty"`
	History bool   `json:"history,omitempty"`
}

// Mirrors needs DESCRIBE on the cluster and the topics. Problems may name any topic, so their texts need ALTER.
func (s *Service) Mirrors(ctx context.Context, who Caller, req MirrorsRequest, _ Progress) ([]mirror.Status, error) {
	if err := who.Require(kmsg.ACLOperationDescribe, ClusterResource); err != nil {
		return nil, err
	}
	im, err := s.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	all, c, topics := []mirror.Status{}, mirror.Cluster{Store: s.Store}, mirrorstate.Topics(im)
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		link := mirrorstate.LinkOf(im, name)
		if name != cmp.Or(req.Name, name) || link == nil &&
			!slices.ContainsFunc(topics[name], func(t *mirrorstate.Topic) bool { return t.State.IsReadOnly() }) {
			continue
		}
		status, err := c.Status(ctx, im, name)
		if err == nil && req.History && link != nil {
			status.History, err = c.History(ctx, link)
		}
		if err != nil {
			return nil, err
		}
		status.Topics = slices.DeleteFunc(status.Topics,
			func(t mirror.TopicStatus) bool { return !maySee(who, t.Topic) })
		if len(status.Problems) > 0 && !who.May(kmsg.ACLOperationAlter, ClusterResource) {
			status.Problems = []string{"there are problems, which a user with ALTER on the cluster can see"}
		}
		all = append(all, status)
	}
	if len(all) == 0 && req.Name != "" {
		return nil, mirrorops.ErrUnknown(req.Name)
	}
	return all, nil
}

// changeMirror authorizes and audits do.
func (s *Service) changeMirror(ctx context.Context, who Caller, verb string, req mirrorops.Request, progress Progress,
	do func(*mirrorops.Operation, context.Context) error) (mirrorops.Change, error) {
	if err := who.Require(kmsg.ACLOperationAlter, ClusterResource); err != nil {
		return mirrorops.Change{}, err
	}
	im, err := s.Store.Snapshot(ctx)
	if err != nil {
		return mirrorops.Change{}, err
	}
	ask, end := askAsBroker(s.Config, im) // the broker's own connections must not wait for a source
	defer end()
	o := &mirrorops.Operation{Cluster: mirror.Cluster{Config: s.Config, Store: s.Store, Ask: ask},
		Request: req, Image: im,
		Say:    func(line string) { progress.send(Event{Text: line}) },
		Fork:   s.forkHistory,
		Result: mirrorops.Change{DryRun: req.DryRun, Topics: []mirrorops.TopicChange{}}}
	if err = do(o, ctx); !req.DryRun {
		who.Audit(kmsg.ACLOperationAlter, ClusterResource,
			strings.Join(append([]string{verb, "mirror", req.Name}, req.Topics...), " "), err)
	} else if err == nil {
		o.Say("nothing was changed")
	}
	return o.Result, err
}

// forkHistory forks a promoted topic. Whoever may change mirrors may create topics through them in any case.
func (s *Service) forkHistory(ctx context.Context, topic, as string) error {
	_, err := s.Fork(ctx, Superuser{}, fork.Request{Topic: topic, As: as, AllowGaps: true}, func(Event) {})
	return err
}

// CreateMirror is mirrorops.Operation.Create for a caller with ALTER on the cluster.
func (s *Service) CreateMirror(ctx context.Context, who Caller, req mirrorops.CreateRequest,
	progress Progress) (mirrorops.Change, error) {
	common := mirrorops.Request{Name: req.Name, DryRun: req.DryRun, AllowLoss: req.AllowLoss}
	return s.changeMirror(ctx, who, "create", common, progress,
		func(o *mirrorops.Operation, ctx context.Context) error { return o.Create(ctx, req) })
}

// AlterMirror is mirrorops.Operation.Alter for a caller with ALTER on the cluster.
func (s *Service) AlterMirror(ctx context.Context, who Caller, req mirrorops.AlterRequest,
	progress Progress) (mirrorops.Change, error) {
	common := mirrorops.Request{Name: req.Name, DryRun: req.DryRun, AllowLoss: req.AllowLoss}
	return s.changeMirror(ctx, who, "alter", common, progress,
		func(o *mirrorops.Operation, ctx context.Context) error { return o.Alter(ctx, req) })
}

// ChangeMirror makes an operation of the service, which needs ALTER on the cluster, of a method of mirrorops.Operation.
func ChangeMirror(verb string, do func(*mirrorops.Operation, context.Context) error) func(*Service, context.Context,
	Caller, mirrorops.Request, Progress) (mirrorops.Change, error) {
	return func(s *Service, ctx context.Context, who Caller, req mirrorops.Request,
		p Progress) (mirrorops.Change, error) {
		return s.changeMirror(ctx, who, verb, req, p, do)
	}
}

// mirrorAdvice returns what an erasure in a topic leaves at its source, or nothing.
func (s *Service) mirrorAdvice(ctx context.Context, topic metadata.TopicID) (string, error) {
	im, err := s.Store.Snapshot(ctx)
	if err != nil {
		return "", err
	}
	t := mirrorstate.TopicOf(im.Topics[topic])
	if t == nil {
		return "", nil
	}
	advice := fmt.Sprintf("topic %s at the source of mirror %s may have the keys, too: erase them there", t.Source,
		t.Link)
	if copies := otherCopies(im, t); copies != nil {
		advice += ". So may the mirror's other copies of it, which this erasure does not reach: " +
			strings.Join(copies, ", ")
	}

	status, err := mirror.Cluster{Store: s.Store}.Status(ctx, im, t.Link)
	for _, found := range status.Topics {
		if found.Topic == t.Name && t.State.IsReadOnly() {
			advice += ". Offsets that are not copied yet, and will not be erased: " + found.LagText()
		}
	}
	return advice, err
}

// otherCopies returns the topics that resyncs and promotions have made of the source of t.
func otherCopies(im *metadata.Image, t *mirrorstate.Topic) (names []string) {
	for _, other := range mirrorstate.Topics(im)[t.Link] {
		if other.Source != t.Source {
			continue
		}
		if other.ID != t.ID {
			names = append(names, other.Name)
		}
		if im.ByName[other.History] != nil {
			names = append(names, other.History)
		}
	}
	return names
}
