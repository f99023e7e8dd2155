package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"varve/console/internal/linediff"
)

// A field of an edit's form has a line of text, unless it has Choices or is Long.
type field struct {
	Name, Label string
	Choices     []string
	Long        bool
}

// An edit is a form whose change is made after a preview.
type edit struct {
	Title   string
	Fields  []field
	section string
	// open checks what it can before the form is shown, and may fill it in.
	open func(*visit) error
	plan func(*visit) (*change, error)
}

// A change is what the filled form of an edit would do.
type change struct {
	Effect, Warning string
	Diff            []linediff.Line
	// NeedsPassword: the confirmation asks for one, so that no page or address ever has it.
	NeedsPassword bool

	apply func() error
	then  string // the page that shows the result
}

type editPage struct {
	edit
	Path    string
	Form    url.Values
	Change  *change // nil: there is nothing to confirm
	Mistake string
}

// edits are the pages below edit/.
var edits = map[string]edit{"user": userEdit, "acl": aclEdit, "quota": quotaEdit, "schema": schemaEdit,
	"compatibility": compatibilityEdit, "delete-schema": deleteSchemaEdit}

// serve shows the form for GET, the preview for POST, and makes the change if that has the field confirm.
func (e edit) serve(v *visit) (err error) {
	if err := e.open(v); err != nil {
		return err
	}
	page := editPage{edit: e, Path: v.r.URL.Path, Form: url.Values{}}
	for _, f := range e.Fields {
		if f.Choices != nil && v.text(f.Name) == "" {
			v.r.Form.Set(f.Name, f.Choices[0])
		}
		if f.Choices != nil && !slices.Contains(f.Choices, v.text(f.Name)) {
			return badInput("%s has to be one of %s.", f.Label, strings.Join(f.Choices, ", "))
		}
		page.Form.Set(f.Name, v.r.Form.Get(f.Name))
	}

	if v.r.Method == http.MethodPost {
		if page.Change, err = e.plan(v); err == nil && v.r.PostForm.Has("confirm") {
			if err = page.Change.apply(); err == nil {
				return v.redirect(page.Change.then)
			}
		}
	}
	if err != nil {
		p := problemOf(err)
		if p.status == http.StatusForbidden {
			return err
		}
		page.Change, page.Mistake = nil, p.text
	}
	return v.show("edit", e.section, e.Title, page)
}
