package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

// The registry authorizes and audits these changes.

var subjectField = field{Name: "name", Label: "Subject"}

var needRegistry = withRegistry(func(*visit) error { return nil })

var schemaEdit = edit{Title: "Register a schema", section: "schemas", open: withRegistry((*visit).fillInSchema),
	plan: (*visit).planSchema, Fields: []field{subjectField,
		{Name: "format", Label: "Format", Choices: strings.Fields("AVRO PROTOBUF JSON")},
		{Name: "schema", Label: "Schema", Long: true},
		{Name: "references", Label: `References, as [{"name": …, "subject": …, "version": …}]`}}}

// latestVersion returns that of the form's subject, or the zero value.
func (v *visit) latestVersion() (catalog.Entry, error) {
	e, err := v.console.cfg.Registry.Version(v.ctx, v.user(), v.text("name"), catalog.Latest, false)
	if catalog.IsNotFound(err) {
		return catalog.Entry{}, nil
	}
	return e, err
}

func (v *visit) fillInSchema() error {
	if v.r.Method == http.MethodPost || v.text("name") == "" {
		return nil
	}
	latest, err := v.latestVersion()
	v.r.Form.Set("format", string(latest.Type))
	v.r.Form.Set("schema", schemaText(latest))
	if len(latest.References) > 0 {
		text, _ := json.Marshal(latest.References) // they come from JSON
		v.r.Form.Set("references", string(text))
	}
	return err
}

func (v *visit) planSchema() (*change, error) {
	registry, name := v.console.cfg.Registry, v.text("name")
	var r catalog.Request
	r.Type, r.Text = schema.Type(v.text("format")), strings.ReplaceAll(v.text("schema"), "\r\n", "\n")
	if json.Unmarshal([]byte(cmp.Or(v.text("references"), "null")), &r.References) != nil {
		return nil, badInput("The references have to be a list in JSON.")
	}
	conflicts, err := registry.CheckCompatibility(v.ctx, v.user(), name, 0, r)
	if err != nil || len(conflicts) > 0 {
		return nil, cmp.Or(err, badInput("The schema is not compatible: %s", strings.Join(conflicts, " ")))
	}
	if same, err := registry.Lookup(v.ctx, v.user(), name, r, false); err == nil {
		return nil, badInput("Version %d has this schema already.", same.Version)
	}

	latest, err := v.latestVersion()
	next := latest
	next.Text, next.References = r.Text, r.References
	diff := schemaDiff(latest, next)
	c := &change{then: link("subject", "name", name), Diff: diff[:min(len(diff), maxDiffLines)],
		Effect: fmt.Sprintf("This adds a version to subject %q.", name)}
	if len(diff) > len(c.Diff) {
		c.Warning = "Only the first differences are shown."
	}
	c.apply = func() error {
		_, err := registry.Register(v.ctx, v.user(), name, r)
		return err
	}
	return c, err
}

var compatibilityEdit = edit{Title: "Change compatibility", section: "schemas", open: needRegistry,
	plan: (*visit).planCompatibility, Fields: []field{{Name: "name", Label: "Subject (empty: the default)"},
		{Name: "level", Label: "Compatibility", Choices: strings.Fields(
			"BACKWARD BACKWARD_TRANSITIVE FORWARD FORWARD_TRANSITIVE FULL FULL_TRANSITIVE NONE")}}}

func (v *visit) planCompatibility() (*change, error) {
	name, next := v.text("name"), catalog.Config{Level: catalog.Level(v.text("level"))}
	now, err := v.schemaSettings(name)
	return &change{then: link("schemas", "q", name),
		Effect: fmt.Sprintf("This changes %s from %s to %s, for new versions.", cmp.Or(name, "the default"), now.Level,
			next.Level),
		apply: func() error { return v.console.cfg.Registry.SetConfig(v.ctx, v.user(), name, next) }}, err
}

var deleteSchemaEdit = edit{Title: "Delete a version", section: "schemas", open: needRegistry,
	plan: (*visit).planSchemaDeletion, Fields: []field{subjectField, {Name: "version", Label: "Version"}}}

func (v *visit) planSchemaDeletion() (*change, error) {
	e, err := v.chosenVersion("version", 0)
	return &change{then: link("subject", "name", e.Subject, "version", e.Version),
		Effect: fmt.Sprintf("This soft-deletes version %d of %q. Its records stay readable.", e.Version, e.Subject),
		apply: func() error {
			_, err := v.console.cfg.Registry.DeleteVersion(v.ctx, v.user(), e.Subject, e.Version, false)
			return err
		}}, err
}
