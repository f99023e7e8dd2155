package jsonschema

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"varve/internal/registry/schema"
)

// The library knows documents by URLs, which are never opened. It does not check those below json-schema.org
// against the metaschema.
const (
	strictBase  = "varve://schema/"
	lenientBase = "https://json-schema.org/varve/"
	rootName    = "(root)"
)

var (
	knownDraft      = regexp.MustCompile(`^https?://json-schema\.org/(draft-0[467]|draft/(2019-09|2020-12))/schema#?$`)
	ownURL          = regexp.MustCompile(`(` + strictBase + `|` + lenientBase + `)(\(root\)|\(\d+\))?`)
	indexedFragment = regexp.MustCompile(`^(/(properties|definitions|\$defs)/[^/]*)*$`)

	// The keywords that hold subschemas by name, lists of subschemas, and data.
	mapKeywords = []string{"properties", "patternProperties", "definitions", "$defs", "dependencies",
		"dependentSchemas"}
	listKeywords = []string{"allOf", "anyOf", "oneOf", "items", "prefixItems"}
	dataKeywords = []string{"enum", "const", "default", "examples"}
)

// A compiler passes the documents of one schema to the library, within the limits.
type compiler struct {
	library   *lib.Compiler
	lenient   bool
	urls      map[string]string // of the dependencies so far, by name and by $id
	patterns  map[string]*pattern
	unindexed map[string]bool // targets of references, see maxIndexCopies

	subschemas, pathBytes, longestID, patternWeight int
}

// compile sets root, steps and patternWeight. It changes document.
func (s *Schema) compile(document any, src schema.Source) error {
	c := &compiler{library: lib.NewCompiler(), lenient: src.Lenient, urls: map[string]string{},
		patterns: map[string]*pattern{}, unindexed: map[string]bool{}}
	c.library.DefaultDraft(lib.Draft7)
	c.library.UseLoader(lib.SchemeURLLoader{}) // the default one opens files
	c.library.UseRegexpEngine(c.pattern)

	// A vocabulary is the only way to see the subschemas that just a dynamic reference leads to.
	var all []*lib.Schema
	c.library.AssertVocabs()
	vocabulary := &lib.Vocabulary{URL: strictBase,
		Compile: func(ctx *lib.CompilerContext, keywords map[string]any) (lib.SchemaExt, error) {
			all = append(all, ctx.Enqueue(nil))
			if a := annotate(keywords); a != (annotated{}) {
				return a, nil
			}
			return nil, nil
		}}

	for i, d := range src.Dependencies {
		// A dependency is registered already, perhaps by an import.
		dependency, err := parseJSON([]byte(strings.TrimPrefix(d.Text, "\ufeff")))
		if err == nil {
			err = c.add(fmt.Sprintf("%s(%d)%s", lenientBase, i, url.PathEscape(fmt.Sprintf("%.100s", d.Name))),
				d.Name, dependency)
		}
		if err != nil {
			return fmt.Errorf("reference %q: %w", d.Name, err)
		}
	}
	location := strictBase + rootName
	if src.Lenient {
		location = lenientBase + rootName
	}
	if err := c.add(location, "", document); err != nil {
		return err
	}
	if c.subschemas*c.subschemas > maxIndexCopies {
		// Old drafts lack $defs. This indexes them, at the price of their check against the metaschema.
		vocabulary.Subschemas = []lib.SchemaPath{{lib.Prop("$defs"), lib.AllProp{}}}
	}
	c.library.RegisterVocabulary(vocabulary)
	root, err := c.library.Compile(location)
	if c.patternWeight > maxPatternWeight {
		return fmt.Errorf("%w: the schema's patterns are too many or too complex", schema.ErrTooLarge)
	}
	if err != nil {
		return explain(err)
	}
	s.root, s.steps = build(root, all)
	s.patternWeight = c.patternWeight
	return nil
}

func (c *compiler) add(location, name string, document any) error {
	if typeOf(document)&(objectType|booleanType) == 0 {
		return errors.New("a JSON Schema has to be an object, true or false")
	}
	c.measure(document, "", len(location))
	c.link(document, name)
	switch {
	case c.subschemas > maxSubschemas:
		return fmt.Errorf("%w: the schema and its references have more than %d subschemas", schema.ErrTooLarge,
			maxSubschemas)
	case len(c.unindexed)*c.subschemas > maxIndexCopies:
		return fmt.Errorf("%w: too many references lead outside of definitions and $defs", schema.ErrTooLarge)
	case c.pathBytes > maxPathBytes || c.longestID > maxIDBytes:
		return fmt.Errorf("%w: the schema's names or ids are too long", schema.ErrTooLarge)
	}
	if object, ok := document.(map[string]any); ok && idOf(object) != "" {
		c.urls[resolveURL(name, idOf(object))] = location
	}
	c.urls[resolveURL("", name)] = location
	return c.library.AddResource(location, document)
}

// measure counts all that may become a subschema: a reference can point anywhere.
func (c *compiler) measure(value any, keyword string, pathBytes int) {
	visit := func(child any, name string, isSubschema bool) {
		if _, isObject := child.(map[string]any); isSubschema || isObject && !slices.Contains(mapKeywords, name) {
			c.subschemas++
			c.pathBytes += pathBytes + len(name)
		}
		c.measure(child, name, pathBytes+len(name)+1)
	}
	switch value := value.(type) {
	case map[string]any:
		c.longestID = max(c.longestID, len(idOf(value)))
		for name, child := range value {
			visit(child, name, slices.Contains(mapKeywords, keyword))
		}
	case []any:
		for _, child := range value {
			visit(child, "", slices.Contains(listKeywords, keyword))
		}
	}
}

// link points references at the dependencies that they name, literally or relative to base. It also drops an
// unknown $schema, which then means the default draft.
func (c *compiler) link(value any, base string) {
	if c.subschemas > maxSubschemas || c.longestID > maxIDBytes {
		return
	}
	switch value := value.(type) {
	case []any:
		for _, child := range value {
			c.link(child, base)
		}
	case map[string]any:
		if id := idOf(value); id != "" {
			base = resolveURL(base, id)
		}
		c.longestID = max(c.longestID, len(base))
		for keyword, child := range value {
			text, isText := child.(string)
			switch {
			case isText && keyword == "$schema" && !knownDraft.MatchString(text):
				delete(value, keyword)
			case isText && (keyword == "$ref" || keyword == "$dynamicRef"):
				value[keyword] = c.target(text, base)
			case slices.Contains(mapKeywords, keyword):
				subschemas, _ := child.(map[string]any)
				for _, subschema := range subschemas {
					c.link(subschema, base)
				}
			case !slices.Contains(dataKeywords, keyword):
				c.link(child, base)
			}
		}
	}
}

func (c *compiler) target(ref, base string) string {
	name, fragment, _ := strings.Cut(ref, "#")
	if strings.ContainsAny(fragment, "/%") && (!indexedFragment.MatchString(fragment) ||
		strings.Contains(strings.ToLower(fragment), "%2f")) {
		c.unindexed[base+ref] = true
	}
	if name == "" {
		return ref
	}
	directory := base[:strings.LastIndex(base, "/")+1]
	for _, key := range []string{resolveURL("", name), resolveURL(base, name),
		resolveURL("", strings.TrimPrefix(name, directory))} {
		if location, ok := c.urls[key]; ok {
			return location + "#" + fragment
		}
	}
	if strings.HasPrefix(base, "urn:") && !strings.Contains(name, ":") {
		return strictBase + ref // the library would take it for the document itself
	}
	return ref
}

// resolveURL returns ref relative to base, without its fragment. A name that is no URL stays as it is.
func resolveURL(base, ref string) string {
	ref, _, _ = strings.Cut(ref, "#")
	if u, err := url.Parse(base); err == nil {
		if u, err = u.Parse(ref); err == nil {
			return u.String()
		}
	}
	return ref
}

func idOf(object map[string]any) string {
	id, ok := object["$id"].(string)
	if !ok {
		id, _ = object["id"].(string)
	}
	return id
}

func (c *compiler) pattern(text string) (lib.Regexp, error) {
	if p := c.patterns[text]; p != nil {
		return p, nil
	}
	if c.patternWeight > maxPatternWeight {
		return nil, schema.ErrTooLarge
	}
	p, err := newPattern(text)
	if err != nil && !c.lenient {
		return nil, err
	}
	c.patterns[text] = p
	c.patternWeight += p.weight
	return p, nil
}

// explain turns an error of the library into one line.
func explain(err error) error {
	if load, ok := errors.AsType[*lib.LoadURLError](err); ok {
		return fmt.Errorf("%.200q is not among the schema's references: register it, and add a reference of that name",
			ownURL.ReplaceAllString(load.URL, ""))
	}
	if invalid, ok := errors.AsType[*lib.SchemaValidationError](err); ok {
		if cause, ok := errors.AsType[*lib.ValidationError](invalid.Err); ok {
			for len(cause.Causes) > 0 {
				cause = cause.Causes[0]
			}
			err = cause
		}
	}
	return fmt.Errorf("invalid JSON Schema: %.500s", ownURL.ReplaceAllString(err.Error(), ""))
}
