//go:build e2e

package registry

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"varve/internal/registry/schema"
)

// avroGenerator writes a schema from named choices. Forgetting a few of them mutates the schema in those places.
type avroGenerator struct {
	random  *rand.Rand
	choices map[string]int
	used    []string // the choices of the last schema
	defined map[int]bool
	source  schema.Source
}

// A schema draws on this many named types. Those from firstReference on are defined by references.
const avroTypes, firstReference = 9, 6

func avroPair(random *rand.Rand) [2]schema.Source {
	g := avroGenerator{random: random, choices: map[string]int{}}
	first := g.schema()
	for range 1 + random.IntN(5) {
		delete(g.choices, g.used[random.IntN(len(g.used))])
	}
	return [2]schema.Source{first, g.schema()}
}

func (g *avroGenerator) choose(key string, n int) int {
	if _, ok := g.choices[key]; !ok {
		g.choices[key] = g.random.Int()
	}
	g.used = append(g.used, key)
	return g.choices[key] % n
}

func (g *avroGenerator) pick(key string, options ...string) string {
	return options[g.choose(key, len(options))]
}

// vary makes a choice that affects only the text.
func (g *avroGenerator) vary(options ...string) string { return options[g.random.IntN(len(options))] }

func (g *avroGenerator) schema() schema.Source {
	g.used, g.defined = nil, map[int]bool{}
	g.source = schema.Source{Type: schema.Avro, Lenient: g.choose("lenient", 4) == 0}
	var root avroType
	if g.choose("top", 8) == 0 {
		root = g.anyType("root", avroScope{})
	} else {
		root = g.namedType(0, "")
	}
	g.source.Text = g.vary("", " \n", "/* a \"comment\" */", "// one\n") + root.text
	return g.source
}

// object adds custom attributes to the non-empty members, and shuffles them.
func (g *avroGenerator) object(members ...string) string {
	var all []string
	for _, member := range append(members,
		g.vary("", "", `"doc":""`, `"doc":"<é> \u001f\t\/ // \"😀\" \u2028"`),
		g.vary("", "", `"z":{"b":[1.50,-0,1e10,1e-4,null,{"y":1,"x":2}],"a":true}`, `"😀":1,"\uFB01":2,"m":3,"m":4`),
		g.vary("", "", `"connect.name":"a.b"`, `"Q":9007199254740993,"r":0`)) {
		if member != "" {
			all = append(all, member)
		}
	}
	g.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return "{" + strings.Join(all, g.vary(",", " ,\n\t")) + "}"
}

// An avroType has a name that must be unique in a union, and perhaps a value that can be its default.
type avroType struct{ text, name, value string }

// An avroScope is the enclosing named type, its namespace, and the number of arrays and maps below it.
type avroScope struct {
	owner int
	space string
	depth int
}

func (g *avroGenerator) anyType(key string, in avroScope) avroType {
	if g.choose(key+"union", 3) > 0 {
		return g.branch(key+"0", in, nil)
	}
	var union avroType
	var texts []string
	taken := map[string]bool{}
	for i := range 1 + g.choose(key+"branches", 3) {
		branch := g.branch(fmt.Sprint(key, i), in, taken)
		if i == 0 {
			union.value = branch.value
		}
		if !taken[branch.name] {
			texts, taken[branch.name] = append(texts, branch.text), true
		}
	}
	union.text = "[" + strings.Join(texts, ", ") + "]"
	return union
}

func (g *avroGenerator) branch(key string, in avroScope, taken map[string]bool) avroType {
	switch kind := g.pick(key+"kind", "", "", "", "named", "named", "named", "array", "map"); {
	case kind == "named":
		id := g.choose(key+"id", avroTypes)
		if in.owner >= firstReference { // references have no cycles among them
			id = max(id, in.owner)
		}
		return g.namedType(id, in.space)
	case kind == "" || in.depth > 1 || taken[kind]:
		return g.primitive(key)
	default:
		element := g.anyType(key+"/", avroScope{in.owner, in.space, in.depth + 1})
		attribute, empty, full := `"items":`, "[]", "[%s]"
		if kind == "map" {
			attribute, empty, full = `"values":`, "{}", `{"k":%s,"b":%[1]s}`
		}
		t := avroType{g.object(`"type":"`+kind+`"`, attribute+element.text), kind, empty}
		if element.value != "" {
			t.value = fmt.Sprintf(full, element.value)
		}
		return t
	}
}

func (g *avroGenerator) primitive(key string) avroType {
	name := g.pick(key+"primitive", "null", "boolean", "int", "long", "float", "double", "string", "bytes")
	number := g.vary("0", "-0.0", "3", "1.10", "1e7", "0.00012", "1.123456789012", "16777217", "2.5E-20")
	value := map[string]string{"null": "null", "boolean": "true", "int": "-7", "long": "9223372036854775807",
		"float": number, "double": number, "string": `"\u00e9\n"`, "bytes": `"\u0000\u00ff"`}[name]
	logical := g.vary("", `"logicalType":"date"`, `"logicalType":"timestamp-micros"`, `"logicalType":"uuid"`,
		g.decimal())
	return avroType{g.vary(`"`+name+`"`, `{"type":"`+name+`"}`, g.object(`"type":"`+name+`"`, logical)), name, value}
}

func (g *avroGenerator) decimal() string {
	return g.vary("", `"scale":0,`, `"scale":2,`, `"scale":9,`) +
		`"logicalType":"decimal","precision":` + g.vary("2", "4")
}

// name returns a type's namespace and short name. Types 0 and 3, and so on, may share the latter.
func (g *avroGenerator) name(id int) (space, short string) {
	if g.choose("namespaces", 4) == 0 {
		return "", g.pick(fmt.Sprint("name", id), "T", "T", "U") + fmt.Sprint(id)
	}
	return g.pick(fmt.Sprint("space", id), "a", "a", "b.c") + fmt.Sprint(id/3),
		g.pick(fmt.Sprint("name", id), "T", "T", "U") + fmt.Sprint(id%3)
}

func (g *avroGenerator) namedType(id int, enclosing string) avroType {
	key := fmt.Sprint("type", id)
	space, short := g.name(id)
	full := strings.TrimPrefix(space+"."+short, ".")
	t := avroType{text: `"` + full + `"`, name: full}
	if space == enclosing {
		t.text = g.vary(t.text, `"`+short+`"`)
	}
	kind := "record"
	if id%3 > 0 {
		kind = g.pick(key, "record", "enum", "enum", "fixed")
	}
	if kind != "record" {
		t.value = `"A"`
	}
	if g.defined[id] {
		return t
	}
	g.defined[id] = true
	name := g.vary(`"name":"`+full+`"`, `"namespace":"`+space+`","name":"`+short+`"`)
	if space == enclosing && id < firstReference {
		name = g.vary(name, `"name":"`+short+`"`)
	}
	aliases := g.pick(key+"aliases", "", `"aliases":[]`, fmt.Sprintf(`"aliases":["U%s","T%[1]s","T%[1]s"]`, short[1:]),
		fmt.Sprintf(`"aliases":["z.Old","Z","a%d.T%s"]`, id/3, short[1:]))
	text := g.object(`"type":"`+kind+`"`, name, aliases, g.body(key, kind, avroScope{id, space, 0}))
	if id < firstReference {
		t.text = text
	} else {
		g.source.Dependencies = append(g.source.Dependencies, schema.Dependency{Name: full, Text: text})
	}
	return t
}

func (g *avroGenerator) body(key, kind string, in avroScope) string {
	switch kind {
	case "enum":
		return g.pick(key+"default", "", "", `"default":"A",`) +
			`"symbols":` + g.pick(key+"symbols", `["A"]`, `["A","B"]`, `["C","B","A"]`, `["A","C"]`)
	case "fixed":
		return g.vary("", g.decimal()+",") + `"size":` + g.pick(key+"size", "1", "16")
	}
	var fields []string
	for i := range 4 {
		key := fmt.Sprint(key, ".", i)
		if g.choose(key+"absent", 3) == 0 {
			continue
		}
		names := g.pick(key+"name", `"name":"f#"`, `"name":"f#"`, `"name":"g#"`, `"name":"g#","aliases":["z","f#"]`)
		t, value := g.anyType(key, in), ""
		if g.choose(key+"default", 3) > 0 && t.value != "" {
			value = `"default":` + t.value
		}
		if g.choose(key+"mistake", 100) == 0 {
			value = g.pick(key+"which", `"default":null`, `"order":"up"`, `"name":"f0"`, `"aliases":["f0","f1"]`)
			// Unlike this client, Varve lets a default fit any branch, and does not check references' defaults again.
			if value == `"default":null` && !g.source.Lenient && (t.name == "" || in.owner >= firstReference) {
				value = ""
			}
		}
		fields = append(fields, g.object(strings.ReplaceAll(names, "#", fmt.Sprint(i)), `"type":`+t.text, value,
			g.vary("", "", `"order":"ascending"`, `"order":"IGNORE"`)))
	}
	return `"fields":[` + strings.Join(fields, ",") + "]"
}
