package mirror

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"varve/internal/base/plan"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/registry/catalog"
	"varve/internal/registry/importer"
	"varve/metadata"
)

// imageWithLinks returns the image of a cluster at the newest feature level.
func imageWithLinks(links ...mirrorstate.Link) *metadata.Image {
	stored := map[string]string{}
	for _, link := range links {
		stored[link.Name] = mirrorstate.Encode(link)
	}
	return &metadata.Image{BrokerConfigs: map[metadata.BrokerID]map[string]string{mirrorstate.StoreID: stored}}
}

func TestALinkGetsAFreeContext(t *testing.T) {
	t.Parallel()
	withContext := func(context string) mirrorstate.Link {
		return mirrorstate.Link{Name: "other", LinkSchemas: mirrorstate.LinkSchemas{SchemaContext: context}}
	}
	withTopic := imageWithLinks()
	withTopic.Topics = map[metadata.TopicID]*metadata.Topic{{1}: {Configs: map[string]string{
		config.MirrorOrigin: mirrorstate.Encode(mirrorstate.Origin{Link: "deleted", Cluster: "another"})}}}

	const own = ".varve.mirror.eu-prod"
	for name, c := range map[string]struct {
		image   *metadata.Image
		schemas []string // the contexts that have one
		want    string
	}{
		"empty":                     {imageWithLinks(), nil, "."},
		"beside another's context":  {imageWithLinks(withContext(".varve.mirror.x")), []string{".varve.mirror.x"}, "."},
		"local schemas":             {imageWithLinks(), []string{"."}, own},
		"a local context":           {imageWithLinks(), []string{".team"}, own},
		"another link":              {imageWithLinks(withContext(".")), nil, own},
		"another source's topic":    {withTopic, nil, own},
		"a former link of the name": {imageWithLinks(), []string{".", own + ".team"}, own + "-2"},
	} {
		here := catalog.NewState()
		for _, context := range c.schemas {
			here.Apply(catalog.Change{Schema: &catalog.Schema{Context: context, ID: 1,
				Content: catalog.Content{Text: `"int"`}}})
		}
		if got := chooseContext(c.image, &mirrorstate.Link{Name: "eu.prod"}, importer.Snapshot{}, here); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestOnlyNewLinksAtTheLevelNoteTheirSchemas(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "prod.properties"), []byte("bootstrap.servers=x:1"), 0o600); err != nil {
		t.Fatal(err)
	}
	below := imageWithLinks()
	below.Brokers = map[metadata.BrokerID]*metadata.Broker{1: {MaxFeatureLevel: feature.Takeover}}

	for name, c := range map[string]struct {
		image *metadata.Image
		old   *mirrorstate.Link
		notes bool
		says  string
	}{
		"new":             {imageWithLinks(), nil, true, "add schema.registry.url to prod.properties"},
		"below the level": {below, nil, false, "may mean other schemas"},
		"of a release":    {imageWithLinks(), &mirrorstate.Link{Name: "prod"}, false, ""},
	} {
		v := &View{Cluster: Cluster{Config: &config.Broker{MirrorSources: dir}}, Image: c.image,
			Link: &mirrorstate.Link{Name: "prod"}}
		var p plan.Plan
		if err := v.PlanSchemas(t.Context(), c.old, &p); err != nil {
			t.Fatal(name, err)
		}

		stored := mirrorstate.Encode(*v.Link) +
			mirrorstate.Encode(mirrorstate.Origin{TopicSchemas: v.Link.SchemasOfTopics()})
		if strings.Contains(stored, "schema") != c.notes || !strings.Contains(strings.Join(p.Lines(), "\n"), c.says) {
			t.Errorf("%s: stores %s, and says %q", name, stored, p.Lines())
		}
	}
}

func TestOnlyNeededSubjectsHoldUpAPromotion(t *testing.T) {
	t.Parallel()
	topics := []*mirrorstate.Topic{
		{Origin: mirrorstate.Origin{Source: "orders"}, State: mirrorstate.Following},
		{Origin: mirrorstate.Origin{Source: "events"}, State: mirrorstate.Following},
		{Origin: mirrorstate.Origin{Source: "moved"}, State: mirrorstate.Promoted},
	}
	for subject, want := range map[string]string{
		"eu.orders-value":       "orders",
		":.team:eu.orders-key":  "orders",
		"eu.orders-v2-value":    "",
		"eu.moved-value":        "",
		":.team:":               "",
		"com.shop.Click":        "events",
		"eu.orders-com.shop.No": "events orders",
	} {
		problems := []importer.Problem{{Note: importer.Note{Subject: subject}}}
		lacking := lackingTopics(problems, []string{"eu.orders-value"}, topics, "eu.")
		if got := strings.Join(slices.Sorted(maps.Keys(lacking)), " "); got != want {
			t.Errorf("%s holds up %q, want %q", subject, got, want)
		}
	}
}
