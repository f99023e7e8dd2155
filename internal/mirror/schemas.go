package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/base/jobs"
	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config/feature"
	"varve/internal/registry/catalog"
	"varve/internal/registry/changelog"
	"varve/internal/registry/importer"
	"varve/internal/registry/mirrored"
	"varve/internal/store/mirrors"
	"varve/internal/store/postgres"
	"varve/metadata"
)

const (
	schemaInterval     = 5 * time.Second
	schemaTimeout      = 10 * time.Minute
	schemaPollInterval = 250 * time.Millisecond
	maxSchemaBackoff   = 5 * time.Minute // after a failure
	parallelImports    = 4               // each holds a copy of both registries
	maxSchemaProblems  = 3               // that a status names
)

// syncSchemas imports the schemas of all links.
func (c *Controller) syncSchemas(ctx context.Context) error {
	im := c.Image()
	links := mirrored.Links(im)
	if len(links) == 0 {
		return nil
	}

	topics := mirrorstate.Topics(im)
	var failures []error
	var work errgroup.Group
	work.SetLimit(parallelImports)
	for _, link := range links {
		switch {
		case !link.InUse(topics[link.Name]):
		case link.ImportsSchemas():
			work.Go(func() error { return c.syncSchemasOf(ctx, im, link, topics[link.Name]) })
		case link.SchemaImport == mirrorstate.ImportOff:
			// One at a time, or two could find the default context free.
			failures = append(failures, c.beginImport(ctx, link))
		}
	}
	return errors.Join(append(failures, work.Wait())...)
}

// beginImport turns on the import of a link whose client file has got a registry.
func (c *Controller) beginImport(ctx context.Context, old *mirrorstate.Link) error {
	if named, _ := c.fileOf(old.Name).namesRegistry(); !named { // mirror-sync reports a file that cannot be read
		return nil
	}

	im, err := c.Store.Snapshot(ctx) // with the context that the link before may just have got
	if err != nil {
		return err
	}
	link := new(*old)
	if err := c.planSchemas(ctx, im, old, link, new(plan.Plan)); err != nil {
		return err
	}

	edit := mirrors.Edit{From: old, To: link}
	for _, t := range mirrorstate.Topics(im)[link.Name] {
		if t.SchemasUnknown && t.Cluster == link.Cluster && t.State.IsReadOnly() {
			t.TopicSchemas = link.SchemasOfTopics()
			edit.Topics = append(edit.Topics, mirrors.SetState(t, t.State))
		}
	}
	if err := c.Store.EditMirror(ctx, edit); !errors.Is(err, mirrors.ErrChanged) {
		return err
	}
	return nil // the next run tries again
}

// syncSchemasOf reads both registries whole, since the API tells no changes. So it takes a tenth of the time at most.
func (c *Controller) syncSchemasOf(ctx context.Context, im *metadata.Image, link *mirrorstate.Link,
	topics []*mirrorstate.Topic) error {
	var last mirrorstate.SchemaReport
	if err := c.Store.LoadMirrorState(ctx, link.ID, mirrors.Schemas, &last); err != nil {
		return err
	}
	began := time.Now()
	if began.Before(last.Next) && !jobs.IsManual(ctx) {
		return nil
	}

	report, err := c.importSchemas(ctx, im, link, topics)
	period := 10 * time.Since(began)
	report.Began, report.Next = began, began.Add(period)
	if err != nil {
		report = mirrorstate.SchemaReport{Problem: "importing schemas: " + ProblemOf(err),
			Next: began.Add(min(period, maxSchemaBackoff))}
	}
	return c.Store.SaveMirrorState(ctx, link.ID, mirrors.Schemas, report)
}

// importSchemas returns the problems of single subjects, and an error if it could not begin.
func (c *Controller) importSchemas(ctx context.Context, im *metadata.Image, link *mirrorstate.Link,
	topics []*mirrorstate.Topic) (report mirrorstate.SchemaReport, _ error) {
	ctx, cancel := context.WithTimeout(ctx, schemaTimeout)
	defer cancel()
	place := importer.Place{Root: mirrored.RootOf(link), Prefix: link.SchemasOfTopics().SubjectPrefix}
	if first := mirrored.Importer(im, place.Root); first.Name != link.Name {
		return report, fmt.Errorf("mirror %s imports into the same context, and ids would collide", first.Name)
	}

	source, err := c.fileOf(link.Name).readSchemas(ctx)
	if err != nil {
		return report, err
	}
	source = source.At(place)
	here, err := changelog.ReadState(ctx, c.Store.Registry())
	if err != nil {
		return report, err
	}

	hasContext := link.SchemaContext != ""
	problems := importer.Follow(ctx, source, here, c.Registry, importer.FollowOptions{
		Displace:      im.CheckLevel(feature.MirrorContexts) == nil, // older brokers would not serve their ids
		MarkReuse:     hasContext,
		SharedDefault: place.Root == catalog.DefaultContext && !link.Schemas,
		WrittenHere:   func(subject string) bool { return hasContext && mirrored.IsWrittenHere(im, subject) },
	})
	report.Problem = summarizeProblems(problems)
	report.Lacking = lackingTopics(problems, source.Scopes(), topics, place.Prefix)
	return report, nil
}

func describeProblem(p importer.Problem) string {
	return textfmt.OneLine(fmt.Errorf("%s: %.500s", cmp.Or(p.Subject, "the global settings"), p.Text))
}

func summarizeProblems(problems []importer.Problem) string {
	if len(problems) == 0 {
		return ""
	}
	var texts []string
	for _, p := range problems[:min(len(problems), maxSchemaProblems)] {
		texts = append(texts, describeProblem(p))
	}
	if more := len(problems) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return "importing schemas: " + strings.Join(texts, "; ")
}

// lackingTopics returns the read-only topics that may need a subject with a problem. What a subject refers to is
// among its own problems. subjects are all of the source, and have the prefix.
func lackingTopics(problems []importer.Problem, subjects []string, topics []*mirrorstate.Topic,
	prefix string) map[string]mirrorstate.SchemaProblem {
	hasValueSubject := map[string]bool{}
	for _, subject := range subjects {
		if topic, suffix, _ := catalog.CutField(subject); suffix == "-value" {
			hasValueSubject[topic] = true
		}
	}

	lacking := map[string]mirrorstate.SchemaProblem{}
	for _, t := range topics {
		if !t.State.IsReadOnly() || t.State == mirrorstate.Detached {
			continue
		}
		name := prefix + t.Source
		for _, p := range problems {
			_, found := lacking[t.Source]
			if (!found || p.Temporary) && mayNeed(name, hasValueSubject[name], p.Subject) {
				lacking[t.Source] = mirrorstate.SchemaProblem{Text: describeProblem(p), Temporary: p.Temporary}
			}
		}
	}
	return lacking
}

// mayNeed reports whether the records of a topic may have the ids of a subject. One that is named after a record may
// serve any topic that has no subject of its own.
func mayNeed(topic string, hasValueSubject bool, subject string) bool {
	if owner, _, ok := catalog.CutField(subject); ok {
		return owner == topic
	}
	_, name := catalog.Split(subject)
	return name != "" && (!hasValueSubject || strings.HasPrefix(name, topic+"-"))
}

// AwaitSchemas returns when the registry has what the source of a link had at the time of the call, as far as some
// topics may need it. These go by their names at the source. Without any, all topics of the link count.
func AwaitSchemas(ctx context.Context, store *postgres.Store, link *mirrorstate.Link, topics ...string) error {
	report, err := awaitReport(ctx, store, link)
	if err != nil {
		return err
	}
	for _, topic := range slices.Sorted(maps.Keys(report.Lacking)) {
		if len(topics) == 0 || slices.Contains(topics, topic) {
			return fmt.Errorf("topic %s may need a schema that is not imported: %s", link.Prefix+topic,
				report.Lacking[topic].Text)
		}
	}
	return nil
}

// AwaitImport is AwaitSchemas for the table of a topic, which waits only for what a later import may bring.
func AwaitImport(ctx context.Context, store *postgres.Store, link *mirrorstate.Link, topic string) error {
	report, err := awaitReport(ctx, store, link)
	if problem := report.Lacking[topic]; err == nil && problem.Temporary {
		return errors.New("importing schemas: " + problem.Text)
	}
	return err
}

// awaitReport returns the report of an import that has begun after the call. It fails if the last one has failed.
func awaitReport(ctx context.Context, store *postgres.Store, link *mirrorstate.Link) (mirrorstate.SchemaReport, error) {
	for asked := time.Now(); time.Since(asked) < schemaTimeout && wait.Sleep(ctx, schemaPollInterval); {
		var report mirrorstate.SchemaReport
		err := store.LoadMirrorState(ctx, link.ID, mirrors.Schemas, &report)
		if err != nil || report.Began.After(asked) {
			return report, err
		}
		if report.Began.IsZero() && report.Problem != "" {
			return report, errors.New(report.Problem)
		}
	}
	return mirrorstate.SchemaReport{}, fmt.Errorf("the schemas of mirror %s are not imported yet", link.Name)
}
