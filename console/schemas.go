package console

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"varve/console/internal/linediff"
	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

const (
	subjectsPerPage = 100
	versionsPerPage = 20
	maxReferrers    = 50
	maxDiffLines    = 5000
	diffContext     = 8 // lines around a change
)

var errNoRegistry = &problem{http.StatusNotFound, "This broker has no schema registry."}

// withRegistry guards a page that needs Config.Registry.
func withRegistry(page func(*visit) error) func(*visit) error {
	return func(v *visit) error {
		if v.console.cfg.Registry == nil {
			return errNoRegistry
		}
		return page(v)
	}
}

// schemaSettings are those that apply to a scope.
type schemaSettings struct {
	catalog.Config
	Mode catalog.Mode
}

func (v *visit) schemaSettings(scope string) (schemaSettings, error) {
	config, configErr := v.console.cfg.Registry.Config(v.ctx, v.user(), scope, true)
	mode, modeErr := v.console.cfg.Registry.Mode(v.ctx, v.user(), scope, true)
	return schemaSettings{config, mode}, cmp.Or(configErr, modeErr)
}

// Others returns the settings besides level and mode, as JSON.
func (s schemaSettings) Others() string {
	s.Level = ""
	return indentedObject(s.Config)
}

// indentedObject returns a struct of the catalog as JSON, or "" if it is empty.
func indentedObject(value any) string {
	text, _ := json.MarshalIndent(value, "", "  ") // the catalog's values come from JSON
	return strings.TrimPrefix(string(text), "{}")
}

type subjectRow struct {
	catalog.Entry
	Settings schemaSettings
}

type subjectsPage struct {
	Subjects []subjectRow
	Defaults schemaSettings
	Pager    pager
}

// subjects lists the subjects that the person may read: all, or those named after the topic in the address.
func (v *visit) subjects() error {
	topic := v.r.PathValue("topic")
	if topic != "" {
		if _, err := v.topic(); err != nil {
			return err
		}
	}
	latest, err := v.console.cfg.Registry.Schemas(v.ctx, v.user(),
		catalog.Filter{Prefix: catalog.AllContexts, LatestOnly: true, Deleted: v.text("deleted") != ""})
	if err != nil {
		return err
	}
	latest = slices.DeleteFunc(latest, func(e catalog.Entry) bool {
		return !v.matches(e.Subject) || topic != "" && topicOfSubject(e.Subject) != topic
	})
	var page subjectsPage
	latest, page.Pager = paged(v, latest, subjectsPerPage)
	for _, entry := range latest {
		settings, err := v.schemaSettings(entry.Subject)
		if err != nil {
			return err
		}
		page.Subjects = append(page.Subjects, subjectRow{entry, settings})
	}
	if topic != "" {
		return v.show("topic-subjects", "topics", topic, page)
	}
	if page.Defaults, err = v.schemaSettings(""); err != nil {
		return err
	}
	return v.show("subjects", "schemas", "Schemas", page)
}

// topicOfSubject returns the T of T-key, T-value and T-record.Name.
func topicOfSubject(subject string) string {
	_, name := catalog.Split(subject)
	return name[:max(0, strings.LastIndex(name, "-"))]
}

// schemaByID leads to a version that has the schema.
func (v *visit) schemaByID() error {
	e, err := v.findSchema(v.text("id"), v.text("topic"), serde.Field(v.text("field")))
	if err != nil {
		return err
	}
	return v.redirect(link("subject", "name", e.Subject, "version", e.Version))
}

type subjectPage struct {
	subjectRow
	Topic, Schema, Annotations string
	Versions                   []catalog.Entry // newest first
	Pager                      pager
	Referrers                  []catalog.Entry
	MoreReferrers              int

	Base      int32 // the version that Diff starts from; 0: none
	Diff      []linediff.Line
	MoreLines int
}

// Qualify returns the subject of a reference, which is in the context of its schema unless it names another.
func (p subjectPage) Qualify(subject string) string {
	return catalog.Qualify(catalog.ContextOf(p.Subject), subject)
}

// subject shows a version, by default the latest, and its differences from another, by default the one before.
func (v *visit) subject() (err error) {
	registry, name := v.console.cfg.Registry, v.r.Form.Get("name")
	numbers, err := registry.Versions(v.ctx, v.user(), name, catalog.Filter{Deleted: true})
	if err != nil {
		return err
	}
	var page subjectPage
	if page.Entry, err = v.chosenVersion("version", catalog.Latest); err != nil {
		return err
	}
	if page.Settings, err = v.schemaSettings(page.Subject); err != nil {
		return err
	}
	page.Schema, page.Annotations = schemaText(page.Entry), annotations(page.Entry)
	if topic := topicOfSubject(page.Subject); v.console.cfg.Image != nil && v.may(toDescribe, onTopic(topic)) &&
		v.console.cfg.Image().ByName[topic] != nil {
		page.Topic = topic
	}
	if i := slices.Index(numbers, page.Version); i > 0 {
		page.Base = numbers[i-1]
	}

	slices.Reverse(numbers)
	numbers, page.Pager = paged(v, numbers, versionsPerPage)
	for _, number := range numbers {
		entry, err := registry.Version(v.ctx, v.user(), name, number, true)
		if err != nil {
			return err
		}
		page.Versions = append(page.Versions, entry)
	}
	if err := cmp.Or(v.addDiff(&page), v.addReferrers(&page)); err != nil {
		return err
	}
	return v.show("subject", "schemas", page.Subject, page)
}

// chosenVersion returns the version that a field names. The latest is a deleted one only if all are.
func (v *visit) chosenVersion(field string, fallback int32) (catalog.Entry, error) {
	number, err := v.number(field, int64(fallback))
	if err != nil || number > math.MaxInt32 {
		return catalog.Entry{}, badInput("A version has to be a whole number, 1 or more.")
	}
	registry, name, version := v.console.cfg.Registry, v.r.Form.Get("name"), int32(number)
	entry, err := registry.Version(v.ctx, v.user(), name, version, version != catalog.Latest)
	if catalog.IsNotFound(err) {
		return registry.Version(v.ctx, v.user(), name, version, true)
	}
	return entry, err
}

func (v *visit) addDiff(page *subjectPage) error {
	if page.Base == 0 && v.text("base") == "" {
		return nil
	}
	base, err := v.chosenVersion("base", page.Base)
	if err != nil {
		return err
	}
	diff := schemaDiff(base, page.Entry)
	page.Base, page.Diff = base.Version, diff[:min(len(diff), maxDiffLines)]
	page.MoreLines = len(diff) - len(page.Diff)
	return nil
}

func schemaDiff(base, next catalog.Entry) []linediff.Line {
	lines := func(e catalog.Entry) []string {
		text := strings.TrimSpace(schemaText(e))
		all := strings.SplitN(text, "\n", 20*maxDiffLines)
		for _, r := range e.References {
			all = append(all, fmt.Sprintf("reference %s: %s, version %d", r.Name, r.Subject, r.Version))
		}
		return append(all, strings.FieldsFunc(annotations(e), func(r rune) bool { return r == '\n' })...)
	}
	return linediff.Collapse(linediff.Diff(lines(base), lines(next)), diffContext)
}

func (v *visit) addReferrers(page *subjectPage) error {
	ids, err := v.console.cfg.Registry.ReferencedBy(v.ctx, v.user(), page.Subject, page.Version)
	for _, id := range ids[:min(len(ids), maxReferrers)] {
		// An id of another context may mean another schema here, and is only counted.
		entry, err := v.console.cfg.Registry.SchemaByID(v.ctx, v.user(), id, page.Qualify(""))
		if err == nil && slices.ContainsFunc(entry.References, func(r schema.Reference) bool {
			return page.Qualify(r.Subject) == page.Subject && r.Version == page.Version
		}) {
			page.Referrers = append(page.Referrers, entry)
		}
	}
	page.MoreReferrers = len(ids) - len(page.Referrers)
	return err
}

// schemaText returns a schema in lines. JSON that indentation would blow up gets only the line breaks.
func schemaText(e catalog.Entry) string {
	text, indent := []byte(e.Text), "  "
	if len(text)*depthOf(text) > mostIndented*mostDepth {
		indent = ""
	}
	var out bytes.Buffer
	if json.Indent(&out, text, "", indent) != nil { // Protobuf
		return strings.ReplaceAll(e.Text, "\r\n", "\n")
	}
	return out.String()
}

func annotations(e catalog.Entry) string {
	return indentedObject(struct {
		Metadata *catalog.Metadata `json:"metadata,omitempty"`
		RuleSet  *catalog.RuleSet  `json:"ruleSet,omitempty"`
	}{e.Metadata, e.RuleSet})
}
