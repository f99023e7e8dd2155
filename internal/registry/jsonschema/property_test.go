package jsonschema

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"varve/internal/test/testenv"
)

// In these keywords, @ is a subschema, & a subschema that may be recursive, % a count and ~ a name. There is no
// default, which is an exception to the property.
var (
	commonKeywords = strings.Fields(`type:integer type:number type:string type:object type:array type:[string,integer]
		enum:[%,~] const:% minimum:% maximum:% exclusiveMinimum:% exclusiveMaximum:% multipleOf:2 multipleOf:0.5
		minLength:% maxLength:% pattern:~ properties:{~:&} properties:{a:&,b:&} patternProperties:{"^~":&} CLOSED
		additionalProperties:& required:[~] minProperties:% maxProperties:% propertyNames:@ items:& minItems:%
		maxItems:% uniqueItems:true contains:& allOf:[@,@] anyOf:[@,@] oneOf:[@,@] not:@ if:@,then:@,else:@`)
	draftKeywords = map[string][]string{
		"title:a": strings.Fields(`items:[&] items:[&,&],additionalItems:& dependencies:{~:[~]} dependencies:{~:@}`),
		"D20": strings.Fields(`prefixItems:[&] prefixItems:[&,&],items:& dependentRequired:{~:[~]} unevaluatedItems:&
			dependentSchemas:{~:@} unevaluatedProperties:& contains:&,minContains:%,maxContains:%`),
	}
	placeholder = regexp.MustCompile(`[@&%~]`)
)

// A generator makes similar schemas from one seed: with noise, it replaces some of its choices.
type generator struct {
	keywords []string
	noise    *rand.Rand
}

func (g generator) fill(template string, seed uint64, depth int) string {
	seeds := rand.New(rand.NewPCG(seed, 0))
	return placeholder.ReplaceAllStringFunc(template, func(kind string) string {
		seed := seeds.Uint64()
		if g.noise != nil && g.noise.IntN(8) == 0 {
			seed = g.noise.Uint64()
		}
		r := rand.New(rand.NewPCG(seed, 1))
		switch {
		case kind == "%":
			return pick(r, "0", "1", "2")
		case kind == "~":
			return pick(r, "a", "b", "ab")
		case kind == "&" && r.IntN(8) == 0:
			return "{$ref:#}"
		case depth == 0:
			return pick(r, "true", "false", "S", "I", "N")
		}
		var keywords []string
		for range 1 + r.IntN(3) {
			keyword := g.fill(pick(r, g.keywords...), r.Uint64(), depth-1)
			if g.noise == nil || g.noise.IntN(6) > 0 {
				keywords = append(keywords, keyword)
			}
		}
		return "{" + strings.Join(append(keywords, "title:a"), ",") + "}"
	})
}

func pick(r *rand.Rand, choices ...string) string { return choices[r.IntN(len(choices))] }

func randomValue(r *rand.Rand, depth int) string {
	if depth == 0 || r.IntN(3) == 0 {
		return pick(r, "null", "true", "-1", "0", "1.0", "2", "3", "0.5", "1.25", `""`, "a", "b", "ab", "ccc")
	}
	form := pick(r, "[]", "[@]", "[@,@]", "[@,@,@]", "{}", "{a:@}", "{b:@}", "{c:@}", "{a:@,b:@}", "{a:@,ab:@,c:@}")
	return placeholder.ReplaceAllStringFunc(form, func(string) string { return randomValue(r, depth-1) })
}

// validValues asks the library's validator, and checks that ours agrees.
func validValues(t *testing.T, s *Schema, values []any) (valid []bool) {
	document, _ := parseJSON([]byte(s.Text()))
	c := lib.NewCompiler()
	c.DefaultDraft(lib.Draft7)
	c.UseLoader(lib.SchemeURLLoader{})
	if err := c.AddResource(strictBase, document); err != nil {
		t.Fatal(err)
	}
	oracle := c.MustCompile(strictBase)
	for _, value := range values {
		want := oracle.Validate(value)
		if got := s.Validate([]byte(marshal(value)), nil); (got == nil) != (want == nil) {
			t.Fatalf("%s with %s: got %v, want %v", s.Text(), marshal(value), got, want)
		}
		valid = append(valid, want == nil)
	}
	return valid
}

// clearImpliedTypes turns off an exception to the property, so that it is still checked for schemas without a type.
func clearImpliedTypes(n *node, seen map[*node]bool) {
	if n != nil && !seen[n] {
		n.impliedTypes, seen[n] = 0, true
		for _, child := range n.children {
			clearImpliedTypes(child, seen)
		}
	}
}

func TestCompatibleReadersAcceptWrittenValues(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	values := make([]any, 80)
	for i := range values {
		values[i], _ = parseJSON([]byte(expand(randomValue(r, 2))))
	}
	pairs, compatible := testenv.Size(300, 6000), 0
	for range pairs {
		draft, seed := pick(r, "title:a", "D20"), r.Uint64()
		var schemas [2]*Schema
		var valid [2][]bool
		for i, noise := range []*rand.Rand{nil, r} {
			g := generator{slices.Concat(commonKeywords, draftKeywords[draft]), noise}
			schemas[i] = mustParse(t, "{"+draft+","+g.fill("@", seed, 1+int(seed%3))[1:])
			clearImpliedTypes(schemas[i].root, map[*node]bool{})
			valid[i] = validValues(t, schemas[i], values)
		}
		for i, reader := range schemas {
			writer := schemas[1-i]
			// The other exception: alternatives of the reader's oneOf may overlap.
			if reader.CanRead(writer, "") != nil || reader.Text() == writer.Text() ||
				strings.Contains(reader.Text(), "oneOf") {
				continue
			}
			compatible++
			for j, value := range values {
				if valid[1-i][j] && !valid[i][j] {
					t.Fatalf("%s cannot read %s of %s", reader.Text(), marshal(value), writer.Text())
				}
			}
		}
	}
	if compatible < pairs/5 {
		t.Errorf("only %d of %d pairs are compatible", compatible, pairs)
	}
}
