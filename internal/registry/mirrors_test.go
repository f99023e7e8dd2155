package registry_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/registry"
	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
	"varve/internal/registry/importer"
	"varve/internal/registry/mirrored"
	"varve/internal/registry/rest"
	"varve/internal/registry/serde"
	"varve/internal/registry/validation"
	"varve/metadata"

	kafkarecord "varve/commitlog/record"
)

const (
	ownContext   = ".varve.mirror.prod"
	firstLocalID = 1_000_001
)

// A mirror is a registry whose link prod follows another.
type mirror struct {
	*fixture
	source *fixture
	image  *metadata.Image
	link   *mirrorstate.Link
	// broken is a subject for which the source responds with an error.
	broken string
}

// newMirror returns one with the topic orders. Without a context it imports nothing.
func newMirror(t *testing.T, context, prefix string) *mirror {
	m := &mirror{link: &mirrorstate.Link{Name: "prod", Options: mirrorstate.Options{Prefix: prefix}}}
	m.link.SchemaContext, m.link.SchemaImport = context, mirrorstate.ImportOn
	if context == "" {
		m.link.SchemaImport = mirrorstate.ImportOff
	}
	m.image = &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{}, ByName: map[string]*metadata.Topic{},
		BrokerConfigs: map[metadata.BrokerID]map[string]string{
			mirrorstate.StoreID: {"prod": mirrorstate.Encode(*m.link)}}}
	m.source, _ = start(t)
	m.fixture = new(database).broker(t, registry.Config{Image: func() *metadata.Image { return m.image }})
	m.addTopic(prefix+"orders", "orders", mirrorstate.Following)
	return m
}

// addTopic adds a copy of a source's topic. Without a state it is a fork.
func (m *mirror) addTopic(name, source string, state mirrorstate.State) {
	origin := mirrorstate.Origin{TopicSchemas: m.link.SchemasOfTopics(), Link: "prod", Source: source}
	t := &metadata.Topic{ID: metadata.TopicID{byte(len(m.image.Topics) + 1)}, Name: name,
		Configs: map[string]string{config.MirrorState: string(state), config.MirrorOrigin: mirrorstate.Encode(origin)}}
	m.image.Topics[t.ID], m.image.ByName[name] = t, t
}

func (m *mirror) promote(topic string) {
	m.image.ByName[topic].Configs[config.MirrorState] = string(mirrorstate.Promoted)
}

// RoundTrip serves the source.
func (m *mirror) RoundTrip(req *http.Request) (*http.Response, error) {
	if m.broken != "" && strings.Contains(req.URL.Path, m.broken) {
		return &http.Response{StatusCode: http.StatusInternalServerError, Body: http.NoBody, Request: req}, nil
	}
	return rest.InProcess(m.source.Service, root).RoundTrip(req)
}

func (f *fixture) client() *client.Client {
	return must(client.New("http://registry", rest.InProcess(f.Service, root)))
}

// follows imports, and wants problems in exactly these subjects. A second import must write nothing.
func (m *mirror) follows(failing ...string) []importer.Problem {
	m.t.Helper()
	ctx := m.t.Context()
	once := func() []importer.Problem {
		source := must(importer.ReadAvailable(ctx, must(client.New("http://source", m))))
		here := m.peer()
		check(here.log.CatchUp(ctx))
		place := importer.Place{Root: m.link.SchemaContext, Prefix: m.link.Prefix}
		return importer.Follow(ctx, source.At(place), here.log.state, m.client(), importer.FollowOptions{
			Displace: true, MarkReuse: true, SharedDefault: place.Root == catalog.DefaultContext,
			WrittenHere: func(subject string) bool { return mirrored.IsWrittenHere(m.image, subject) }})
	}

	problems := once()
	written := len(m.log.db.changes)
	m.is(once(), problems)
	m.is(len(m.log.db.changes), written)

	var subjects []string
	for _, p := range problems {
		_, name := catalog.Split(p.Subject)
		subjects = append(subjects, name)
	}
	if fmt.Sprint(subjects) != fmt.Sprint(failing) {
		m.t.Fatalf("got the problems %v, want some in %v", problems, failing)
	}
	return problems
}

// serves wants a deserializer and Varve's decoders to get a schema with that word, or with references to one.
func (m *mirror) serves(subject string, id int32, word string) {
	m.t.Helper()
	ctx := m.t.Context()
	entry, err := m.SchemaByID(ctx, root, id, subject)
	if err != nil {
		m.t.Fatalf("id %d of %s: %v", id, subject, err)
	}
	entry.Subject = subject // as clients resolve references
	for _, source := range []any{must(m.client().Source(ctx, entry)), must(m.client().SchemaByID(ctx, id, subject)),
		must(m.Resolver(root).SchemaByID(ctx, id, subject))} {
		if !strings.Contains(fmt.Sprint(source), `"`+word+`"`) {
			m.t.Fatalf("id %d of %s is %v, want %s", id, subject, source, word)
		}
	}
}

// doesNotDecode wants Varve's decoders to refuse an id.
func (m *mirror) doesNotDecode(subject string, id int32, reason string) {
	m.t.Helper()
	for _, r := range []serde.Resolver{m.client(), m.Resolver(root)} {
		source, err := r.SchemaByID(m.t.Context(), id, subject)
		if !errors.Is(err, serde.ErrNotFound) || !strings.Contains(err.Error(), reason) {
			m.t.Fatalf("id %d of %s: %v, %v; want %q", id, subject, source, err, reason)
		}
	}
}

func (f *fixture) removes(subjects ...string) {
	for _, subject := range subjects {
		check(f.client().Delete(f.t.Context(), subject, 0, true))
	}
}

func inEachContext(t *testing.T, test func(t *testing.T, m *mirror)) {
	t.Parallel()
	for _, context := range []string{catalog.DefaultContext, ownContext} {
		t.Run(context, func(t *testing.T) { test(t, newMirror(t, context, "")) })
	}
}

func TestAMirrorFollowsARecreatedSubject(t *testing.T) {
	inEachContext(t, func(t *testing.T, m *mirror) {
		m.source.registers("common", record("old"), 1, 1)
		m.source.registers("common", record("old", "older?"), 2, 2)
		m.source.registers("orders-value", wrapper("R", "common", 1), 3, 1)
		m.source.registers("gone-value", wrapper("R", "common", 2), 4, 1)
		m.follows()

		m.source.removes("orders-value", "gone-value", "common")
		m.source.registers("common", record("new"), 5, 1)
		m.source.registers("orders-value", wrapper("R", "common", 1), 6, 1)
		m.follows()

		m.serves("orders-value", 3, "old")
		m.serves("orders-value", 4, "older")
		m.serves("orders-value", 6, "new")
		m.is(must(m.Versions(t.Context(), root, catalog.Qualify(m.link.SchemaContext, "common"), catalog.Filter{})),
			[]int32{1})

		// Ids outlive the link, and a permanent deletion here.
		m.image.BrokerConfigs = nil
		m.removes(catalog.Qualify(m.link.SchemaContext, "orders-value"))
		m.serves("orders-value", 3, "old")
		m.serves("orders-value", 6, "new")
	})
}

func TestAMirrorFollowsDeletionsAndSettings(t *testing.T) {
	inEachContext(t, func(t *testing.T, m *mirror) {
		ctx, subject := t.Context(), catalog.Qualify(m.link.SchemaContext, "orders-value")
		check(m.source.SetConfig(ctx, root, "", catalog.Config{Level: catalog.None}))
		m.source.registers("orders-value", record("a"), 1, 1)
		m.source.registers("orders-value", record("b"), 2, 2)
		must(m.source.DeleteVersion(ctx, root, "orders-value", 2, false))
		m.follows()

		m.is(must(m.Versions(ctx, root, subject, catalog.Filter{})), []int32{1})
		m.is(must(m.Config(ctx, root, subject, true)).Level, catalog.None)
		m.is(must(m.Config(ctx, root, "local-value", true)).Level, catalog.Backward)
		m.serves("orders-value", 2, "b")
	})
}

func TestOneSubjectOfAMirrorStopsNoOther(t *testing.T) {
	inEachContext(t, func(t *testing.T, m *mirror) {
		ctx := t.Context()
		for i, subject := range []string{"broken", "frozen", "local", "orders-value"} {
			m.source.registers(subject, record(strings.TrimSuffix(subject, "-value")), int32(i+1), 1)
		}
		m.source.registers("needs-broken", wrapper("R", "broken", 1), 5, 1)
		m.source.registers("needs-local", wrapper("R", "local", 1), 6, 1)
		m.registers(catalog.Qualify(m.link.SchemaContext, "local"), record("mine"), firstLocalID, 1)
		check(m.SetMode(ctx, root, catalog.Qualify(m.link.SchemaContext, "frozen"), catalog.ReadOnly, false))
		m.broken = "/broken"

		problems := m.follows("broken", "local", "needs-local", "needs-broken", "frozen")
		m.is(problems[0].Temporary, true)
		m.serves("orders-value", 4, "orders")
		m.serves("orders-value", firstLocalID, "mine")
	})
}

func TestAReusedIDIsNotDecoded(t *testing.T) {
	inEachContext(t, func(t *testing.T, m *mirror) {
		m.addTopic("other", "other", mirrorstate.Following)
		m.source.registers("other-value", record("first"), 1, 1)
		m.source.registers("orders-value", record("same"), 2, 1)
		m.follows()

		m.source, _ = start(t) // it has lost its data
		m.source.registers("orders-value", record("second"), 1, 1)
		m.source.registers("orders-key", record("same"), 2, 1)
		m.follows("orders-value")

		m.doesNotDecode("orders-value", 1, "two schemas")
		m.fails(catalog.UnusableID)(m.SchemaByID(t.Context(), root, 1, catalog.Qualify(m.link.SchemaContext, "")))
		m.serves("other-value", 1, "first")
		m.serves("orders-value", 2, "same")
		m.serves(catalog.Qualify(catalog.ReusedContext(m.link.SchemaContext), "orders-value"), 1, "second")
	})
}

func TestAMirrorHasItsOwnIDs(t *testing.T) {
	t.Parallel()
	m := newMirror(t, ownContext, "eu.")
	m.addTopic("eu.sales", "sales", mirrorstate.Following)
	m.addTopic("fork", "sales", "")
	m.registers("weather", record("celsius"), 1, 1)
	m.source.registers("orders-value", record("amount"), 1, 1)
	m.source.registers("users-value", record("name"), 2, 1)
	m.source.registers(":.team:sales-value", wrapper("R", ":.:users-value", 1), 1, 1)
	m.follows()

	m.serves("eu.orders-value", 1, "amount")
	m.serves("eu.sales-value", 1, "name")
	m.serves("fork-value", 1, "name")
	m.serves(":"+ownContext+":", 1, "amount")

	// No look-up of another topic strays into the mirror's context.
	m.serves("eu.users-value", 1, "celsius")
	m.fails(catalog.SubjectNotFound)(m.Version(t.Context(), root, "eu.users-value", catalog.Latest, false))

	validator := validation.New(m.ForValidation(), nil)
	validator.ContextOf = func(topic string) string { return mirrored.TopicOf(m.image.ByName[topic]).NamedContext() }
	for topic, id := range map[string]byte{"eu.orders": 1, "eu.sales": 1, "eu.users": 2} {
		checker := validator.NewChecker(t.Context(), validation.Options{Topic: topic, CaughtUp: true,
			SchemaValidation: config.SchemaValidation{Value: config.TopicNameStrategy}})
		m.is(checker.Check(&kafkarecord.Record{Value: []byte{0, 0, 0, 0, id, 0}}) == nil, m.image.ByName[topic] != nil)
	}
}

func TestRegisteringBesideAMirror(t *testing.T) {
	inEachContext(t, func(t *testing.T, m *mirror) {
		ctx, local := t.Context(), catalog.Qualify(m.link.SchemaContext, "local-value")
		m.addTopic("later", "later", mirrorstate.Following)
		m.source.registers("orders-value", record("a"), 1, 1)
		m.follows()

		m.registers(local, record("a"), firstLocalID, 1)
		m.registers(local, record("a", "b?"), firstLocalID+1, 2)
		m.registers("orders-value", record("a"), 1, 1)
		m.fails(catalog.NotPermitted)(m.Register(ctx, root, "orders-value", record("a", "c?")))
		m.fails(catalog.NotPermitted)(m.Register(ctx, root, "later-value", record("a")))

		// Another topic still follows.
		m.promote("orders")
		m.registers("orders-value", record("a", "c?"), firstLocalID+2, 2)
		m.source.registers("later-value", record("d"), 2, 1)
		m.follows()

		m.is(must(m.Version(ctx, root, "orders-value", catalog.Latest, false)).ID, firstLocalID+2)
		m.is(must(m.Lookup(ctx, root, "orders-value", record("a"), false)).ID, 1)
		m.serves("later-value", 2, "d")
	})
}

func TestAMirrorWithoutSchemasIsNotDecoded(t *testing.T) {
	t.Parallel()
	m := newMirror(t, "", "")
	m.addTopic("fork", "orders", "")
	m.registers("weather-value", record("celsius"), 1, 1)
	m.doesNotDecode("orders-value", 1, "schema.registry.url")
	m.doesNotDecode("fork-value", 1, "schema.registry.url")

	m.promote("orders")
	m.registers("orders-value", record("celsius"), firstLocalID, 1)
	m.serves("orders-value", firstLocalID, "celsius")
	m.doesNotDecode("orders-value", 1, "schema.registry.url")

	m.image.ByName["orders"].Configs[config.SchemaContext] = "."
	m.serves("orders-value", 1, "celsius")
}

func TestALinkWithoutAContextKeepsTheDefaultOne(t *testing.T) {
	t.Parallel()
	m := newMirror(t, "", "")
	m.link.LinkSchemas, m.link.Schemas = mirrorstate.LinkSchemas{}, true
	clear(m.image.Topics)
	m.addTopic("orders", "orders", mirrorstate.Following)
	m.registers("any", record("a"), 1, 1)
	m.image.BrokerConfigs[mirrorstate.StoreID]["prod"] = mirrorstate.Encode(*m.link)

	m.serves("orders-value", 1, "a")
	m.fails(catalog.NotPermitted)(m.Register(t.Context(), root, "local", record("b")))
	m.promote("orders")
	m.registers("local", record("b"), 2, 1)
}

func TestOnlyAnImportMarksAnIDAsReused(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	f.registers("orders-value", record("a"), 1, 1)
	f.registers(catalog.Qualify(catalog.ReusedContext(catalog.DefaultContext), "orders-value"), record("b"), 1, 1)
	must(f.SchemaByID(ctx, root, 1, "orders-value"))
}
