package jsonschema

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"varve/internal/registry/schema"
)

var (
	word   = regexp.MustCompile(`"(\\.|[^"])*"|\d[\de]*|[$#a-zA-Z][\w$#/.]*`)
	macros = map[string]string{"true": "true", "false": "false", "null": "null",
		"S": `{"type":"string"}`, "I": `{"type":"integer"}`, "N": `{"type":"number"}`,
		"CLOSED": `"additionalProperties":false`, "D4": `"$schema":"http://json-schema.org/draft-04/schema#"`,
		"D6":  `"$schema":"http://json-schema.org/draft-06/schema#"`,
		"D19": `"$schema":"https://json-schema.org/draft/2019-09/schema"`,
		"D20": `"$schema":"https://json-schema.org/draft/2020-12/schema"`}
)

// expand makes JSON of the tables' shorthand: it replaces macros, and quotes other words.
func expand(short string) string {
	return word.ReplaceAllStringFunc(short, func(w string) string {
		if text, ok := macros[w]; ok {
			return text
		} else if strings.ContainsAny(w[:1], `"0123456789`) {
			return w
		}
		return `"` + w + `"`
	})
}

// mustParse takes the names and texts of dependencies in turn.
func mustParse(t testing.TB, short string, dependencies ...string) *Schema {
	t.Helper()
	src := schema.Source{Text: expand(short)}
	for i := 0; i < len(dependencies); i += 2 {
		src.Dependencies = append(src.Dependencies,
			schema.Dependency{Name: dependencies[i], Text: expand(dependencies[i+1])})
	}
	s, err := Parse(src)
	if err != nil {
		t.Fatalf("%.300s: %v", short, err)
	}
	return s
}

func TestReprinting(t *testing.T) {
	t.Parallel()
	s := mustParse(t, "\ufeff{ title: \"\\u00fc <\\\" \\/\",\r\n\tmaximum: 9007199254740993.0 }\n")
	if s.Text() != `{"title":"ü <\" /","maximum":9007199254740993.0}` || s.Name(nil) != `ü <" /` ||
		s.Normalized() != `{"maximum":9007199254740993.0,"title":"ü <\" /"}` {
		t.Errorf("got %s and %s", s.Text(), s.Normalized())
	}
}

func TestInvalidSchemas(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text, want string
		importable bool
	}{
		{``, "invalid JSON", false}, {"{\n,}", "line 2", false}, {`{}{}`, "invalid JSON", false},
		{`[]`, "has to be an object", false}, {`{$ref:#/nothing}`, `"#/nothing" not found`, false},
		{`{$ref:a.json}`, `"a.json" is not among`, false}, {`{$id:"urn:x",items:{$ref:a}}`, "is not among", false},
		{`{properties:{a:{type:text}}}`, "/properties/a/type", true}, {`{multipleOf:0}`, "/multipleOf", true},
		{`{D20,items:{minLength:a}}`, "/items/minLength", true}, {`{pattern:"("}`, "missing closing", true},
	} {
		if _, err := Parse(schema.Source{Text: expand(c.text)}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %s", c.text, err, c.want)
		}
		if _, err := Parse(schema.Source{Text: expand(c.text), Lenient: true}); (err == nil) != c.importable {
			t.Errorf("%s, lenient: %v", c.text, err)
		}
	}
}

func TestTrapReferencesOpenNoFileOrURL(t *testing.T) {
	t.Parallel()
	const content = `{"$schema":"http://json-schema.org/draft-04/schema#"}`
	file := filepath.Join(t.TempDir(), "a.json")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("%s was requested", r.URL)
	}))
	defer server.Close()
	for _, address := range []string{file, "file://" + file, server.URL + "/a.json"} {
		for _, form := range []string{`{$ref:"%s"}`, `{$id:"%s.other",items:{$ref:a.json}}`, `{D20,$dynamicRef:"%s"}`,
			`{D19,$recursiveRef:"%s"}`} {
			text := expand(fmt.Sprintf(form, address))
			if _, err := Parse(schema.Source{Text: text}); !strings.Contains(fmt.Sprint(err), "is not among") {
				t.Errorf("%s: %v", text, err)
			}
		}
		// The file would make it draft 4, which has no const.
		if mustParse(t, `{$schema:"`+address+`",const:1}`).Validate([]byte("2"), nil) == nil {
			t.Errorf("%s was read as a metaschema", address)
		}
	}
}

func TestReferences(t *testing.T) {
	t.Parallel()
	for _, c := range [][]string{
		{`{items:{$ref:a.json}}`, "a.json", `I`},
		{`{items:{$ref:"./a.json#/$defs/x"}}`, "a.json", `{$defs:{x:I}}`},
		{`{items:{$ref:#/$defs/d7},$defs:{` + repeat(2001, "dTHIS:I") + `}}`},
		{`{$id:"urn:x:y",items:{$ref:a.json}}`, "a.json", `I`},
		{`{$id:"x://h/d/r",items:{$ref:a}}`, "x://h/d/a", `I`},
		{`{$id:"x://h/d/r",items:{$ref:"x://h/d/a"}}`, "a", `I`},
		{`{items:{$ref:"x://h/a"}}`, "other name", `{$id:"x://h/a",type:integer}`},
		{`{$ref:d/list}`, "d/a", `I`, "d/list", `{items:{$ref:a}}`},
		{`{items:{$ref:"50% a"}}`, "50% a", `{D4,type:integer}`},
		{`{D20,$ref:list,$defs:{x:{$dynamicAnchor:T,type:integer}}}`,
			"list", `{D20,items:{$dynamicRef:#T},$defs:{x:{$dynamicAnchor:T}}}`},
		{`{D19,$recursiveAnchor:true,$ref:list,type:[array,integer]}`,
			"list", `{D19,$recursiveAnchor:true,items:{$recursiveRef:#}}`},
	} {
		s := mustParse(t, c[0], c[1:]...)
		if s.Validate([]byte(`[1]`), nil) != nil || s.Validate([]byte(`[1.5]`), nil) == nil {
			t.Errorf("%s: the reference does not apply", c[0])
		}
		if found := mustParse(t, c[0], c[1:]...).CanRead(s, ""); found != nil {
			t.Errorf("%s: %v", c[0], found)
		}
	}
}

func TestValidate(t *testing.T) {
	t.Parallel()
	for _, c := range [][4]string{ // schema, valid, invalid, error
		{`{properties:{"a/b":{items:I}}}`, `{"a/b":[1.0,1e2]}`, `{"a/b":[1,x]}`, `at "/a~1b/1": got string`},
		{`{D4,maximum:1,exclusiveMaximum:true}`, `0.9`, `1`, "maximum is 1 (exclusive)"},
		{`{D6,const:{a:10}}`, `{a:1e1}`, `{a:1}`, "const"},
		{`{multipleOf:0.01}`, `19.99`, `0.001`, "multiple of 0.01"},
		{`{maximum:9007199254740992}`, `1`, `9007199254740993`, "maximum"},
		{`{oneOf:[{type:"null"},{type:object,required:[a]}]}`, `null`, `{}`, `"a" is missing`},
		{`{pattern:"^\\u00fc"}`, `"üa"`, `u`, "pattern"},
		{`{format:email,maxLength:1}`, `"ü"`, `ab`, "maxLength"},
		{`{pattern:"^(?!x)(a)\\1",maxLength:2}`, `aa`, `aaa`, "maxLength"},
		{`{type:string,not:{pattern:"(?=x)"}}`, `a`, `1`, "got integer"},
		{`{type:string,oneOf:[{pattern:"^(?=x)"},{pattern:"^(?!x)"}]}`, `a`, `1`, "got integer"},
		{`{patternProperties:{"^(?!x)":I},CLOSED,maxProperties:1}`, `{a:1}`, `{a:1,b:1}`, "maxProperties"},
		{`{pattern:"^(?!x)(.)\\1"}`, `aa`, `xx`, "does not match"},
		{`{pattern:"^(?=.*\\d)[\\w\\_]{1,2048}$"}`, `a1`, `ab`, "does not match"},
		{`{patternProperties:{"^(?!x)":I}}`, `{x:a}`, `{a:a}`, "got string"},
		{`{pattern:"\\p{NoSuchClass}"}`, `1`, `a`, "cannot be checked"},
		{`{pattern:"^(?=(a|a?a)+$)"}`, `a`, strings.Repeat("a", 99) + "b", "too many steps"},
		{`{oneOf:[{const:1},{const:2},{enum:[2.0,3]},S]}`, `a`, `2`, "matches 2 alternatives"},
		{`{oneOf:[` + repeat(3, `{properties:{t:{const:THIS}}}`) + `]}`, `{t:1e0}`, `{}`, "matches 3 alternatives"},
		{`true`, `1`, `1 2`, "invalid JSON"}, {`true`, `1`, "\"\xff\"", "UTF-8"},
		{`{minimum:0}`, `1e308`, `1e99999999999999999999`, "too large"},
	} {
		s := mustParse(t, c[0])
		if got, err := s.Encode([]byte(" "+expand(c[1])), nil); err != nil || string(got) != expand(c[1]) {
			t.Errorf("%s: %s gives %s, %v", c[0], c[1], got, err)
		}
		if _, err := s.Encode([]byte(expand(c[2])), nil); !strings.Contains(fmt.Sprint(err), c[3]) {
			t.Errorf("%s: %s gives %v, want %s", c[0], c[2], err, c[3])
		}
	}
}

// repeat joins n copies of text, with THIS and NEXT replaced by numbers.
func repeat(n int, text string) string {
	var all []string
	for i := range n {
		all = append(all, strings.NewReplacer("THIS", fmt.Sprint(i), "NEXT", fmt.Sprint(i+1)).Replace(text))
	}
	return strings.Join(all, ",")
}

// doubling returns a schema with 2^60 paths to leaf.
func doubling(level, leaf string) string {
	return `{$ref:#/definitions/d0,definitions:{d60:` + leaf + `,` +
		repeat(60, `dTHIS:`+strings.ReplaceAll(level, "R", `{$ref:#/definitions/dNEXT}`)) + `}}`
}

func TestLimits(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		strings.Repeat(`{not:`, schema.MaxDepth) + `{}` + strings.Repeat(`}`, schema.MaxDepth),
		`{allOf:[` + repeat(maxSubschemas+1, "true") + `]}`,
		`{properties:{` + strings.Repeat("a", 10_000) + `:{allOf:[` + repeat(1000, "true") + `]}}}`,
		`{allOf:[` + repeat(300, `{pattern:"THISa{1000}"}`) + `]}`,
		`{allOf:[` + repeat(2001, `{$ref:#/x/THIS}`) + `]}`,
		`{$id:` + strings.Repeat("a", maxIDBytes+1) + `}`, `{minimum:1e1000000}`,
	} {
		if _, err := Parse(schema.Source{Text: expand(text)}); !errors.Is(err, schema.ErrTooLarge) {
			t.Errorf("%.50s: %v", text, err)
		}
	}
	for _, text := range []string{doubling(`{allOf:[R,R]}`, "I"), doubling(`{anyOf:[R,R]}`, "S"), `{not:{$ref:#}}`} {
		if err := mustParse(t, text).Validate([]byte("1"), nil); !errors.Is(err, schema.ErrTooLarge) {
			t.Errorf("%.50s: %v", text, err)
		}
	}
}

func TestLongListsOfAlternatives(t *testing.T) {
	t.Parallel()
	const event = `{type:object,properties:{kind:{const:eTHIS},a:{minimum:0},b:{minimum:0}},required:[kind]}`
	for _, c := range []struct {
		alternatives, item string
		items              int
	}{
		{repeat(250, `{const:cTHIS,title:cTHIS}`), `c249`, 60_000},
		{repeat(200, `{allOf:[`+event+`]}`), `{kind:e49,a:1,b:2}`, 5000},
		{repeat(250, `{required:[pTHIS]}`), `{p249:1}`, 1000}, // nothing selects these
	} {
		s, item := mustParse(t, `{items:{oneOf:[`+c.alternatives+`]}}`), expand(c.item)
		if err := s.Validate([]byte("["+strings.Repeat(item+",", c.items)+item+"]"), nil); err != nil {
			t.Errorf("%s: %v", item, err)
		}
	}
}

func TestChangesWithoutEffectAreCompatible(t *testing.T) {
	t.Parallel()
	for writer, reader := range map[string]string{`{items:I}`: `{items:I,additionalItems:false}`,
		`{dependencies:{card:{type:boolean}}}`: `{dependencies:{card:{type:array}}}`} {
		if found := mustParse(t, reader).CanRead(mustParse(t, writer), ""); len(found) > 0 {
			t.Errorf("%s: %v", reader, found)
		}
	}
}

func FuzzSchemas(f *testing.F) {
	for _, c := range compatibilityCases {
		f.Add(expand(c[0]), expand(c[1]), []byte(`{"a":[1.5,"x"]}`))
	}
	f.Fuzz(func(t *testing.T, first, second string, payload []byte) {
		a, err := Parse(schema.Source{Text: first, Lenient: true})
		if err != nil {
			return
		}
		again, err := Parse(schema.Source{Text: a.Text(), Lenient: true})
		if err != nil || again.Text() != a.Text() || again.Normalized() != a.Normalized() ||
			again.CanRead(a, "") != nil {
			t.Fatalf("reprinting changes %s: %v", first, err)
		}
		if _, err := a.Decode(payload, nil); a.Validate(payload, nil) == nil && err != nil {
			t.Fatal(err)
		}
		b, err := Parse(schema.Source{Text: second, Dependencies: []schema.Dependency{{Name: "a", Text: first}}})
		if err == nil {
			a.CanRead(b, schema.Strict)
			b.CanRead(a, schema.Lenient)
		}
	})
}
