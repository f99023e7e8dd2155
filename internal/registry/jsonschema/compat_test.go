package jsonschema

import (
	"strings"
	"testing"

	"varve/internal/registry/schema"
	"varve/internal/test/testenv"
)

// compatibilityCases have a tighter schema, a looser one, and why the first cannot read the second's data. The
// second reads the first's, unless a fourth column says why not.
var compatibilityCases = [][4]string{
	{`{title:a,type:string}`, `{title:b,type:string,format:date,default:x}`},
	{`I`, `N`, "TYPE_NARROWED #/"},
	{`I`, `S`, "TYPE_CHANGED #/", "TYPE_CHANGED #/"},
	{`false`, `true`, "TYPE_CHANGED #/"},
	{`S`, `{type:[string,"null"]}`, "TYPE_NARROWED #/"},
	{`{const:a}`, `{enum:[b,a]}`, "ENUM_ARRAY_NARROWED #/"},
	{`{enum:[a]}`, `S`, "ENUM_ARRAY_NARROWED #/"},
	{`{enum:[1.0,2]}`, `{enum:[2,1]}`},
	{`{maxLength:1}`, `{maxLength:2}`, "MAX_LENGTH_DECREASED #/maxLength"},
	{`{minLength:1}`, `{}`, "MIN_LENGTH_ADDED #/minLength"},
	{`{pattern:"(?=a)"}`, `{}`, "PATTERN_ADDED #/pattern"},
	{`{pattern:a}`, `{pattern:b}`, "PATTERN_CHANGED #/pattern", "PATTERN_CHANGED #/pattern"},
	{`{minimum:2}`, `{minimum:1}`, "MINIMUM_INCREASED #/minimum"},
	{`{exclusiveMaximum:2}`, `{maximum:2}`, "EXCLUSIVE_MAXIMUM_ADDED #/exclusiveMaximum"},
	{`{exclusiveMaximum:2}`, `{D4,maximum:2,exclusiveMaximum:true}`},
	{`{multipleOf:0.3}`, `{multipleOf:0.1}`, "MULTIPLE_OF_EXPANDED #/multipleOf"},

	{`{properties:{a:S}}`, `{}`, "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a"},
	{`{properties:{a:{}}}`, `{}`},
	{`{properties:{a:false},CLOSED}`, `{CLOSED}`},
	{`{CLOSED}`, `{properties:{a:S},CLOSED}`, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a"},
	{`{CLOSED}`, `{properties:{a:S},required:[a],CLOSED}`, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a",
		"REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL #/properties/a"},
	{`{properties:{a:S},required:[a]}`, `{properties:{a:S}}`, "REQUIRED_ATTRIBUTE_ADDED #/required/a"},
	{`{properties:{a:{default:1}},required:[a]}`, `{properties:{a:{}}}`},
	{`{CLOSED}`, `{}`, "ADDITIONAL_PROPERTIES_REMOVED #/additionalProperties"},
	{`{additionalProperties:I}`, `{additionalProperties:N}`, "ADDITIONAL_PROPERTIES_NARROWED #/additionalProperties"},
	{`{properties:{a:I},additionalProperties:N}`, `{additionalProperties:N}`,
		"PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/properties/a"},
	{`{additionalProperties:I}`, `{properties:{a:N},additionalProperties:I}`,
		"PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/properties/a"},
	{`{patternProperties:{"^s":S},CLOSED}`, `{properties:{s1:S},patternProperties:{"^s":S},CLOSED}`},
	{`{patternProperties:{"^s":S},CLOSED}`, `{patternProperties:{"^s":S,"^i":I},CLOSED}`,
		"ADDITIONAL_PROPERTIES_REMOVED #/additionalProperties"},
	{`{properties:{a:S},patternProperties:{"(?!a)":I}}`, `{properties:{a:S},patternProperties:{"(?!a)":N}}`,
		"TYPE_NARROWED #/patternProperties/(?!a)"},
	{`{maxProperties:1}`, `{}`, "MAX_PROPERTIES_ADDED #/maxProperties"},
	{`{propertyNames:{type:string,maxLength:1}}`, `{}`, "MAX_LENGTH_ADDED #/propertyNames/maxLength"},
	{`{dependencies:{a:[b]}}`, `{}`, "DEPENDENCY_ARRAY_ADDED #/dependencies/a"},
	{`{dependencies:{a:[b,c]}}`, `{D19,dependentRequired:{a:[b]}}`, "DEPENDENCY_ARRAY_EXTENDED #/dependencies/a"},
	{`{dependencies:{a:{required:[b]}}}`, `{}`, "DEPENDENCY_SCHEMA_ADDED #/dependencies/a/required/b"},
	{`{dependencies:{a:{properties:{b:I}}}}`, `{D20,dependentSchemas:{a:{properties:{b:N}}}}`,
		"TYPE_NARROWED #/dependencies/a/properties/b"},

	{`{type:object,properties:{a:S}}`, `{properties:{a:S}}`},
	{`{type:array,items:S}`, `{items:S}`},
	{`{type:object}`, `{}`, "TYPE_NARROWED #/"},
	{`{type:string,connect.type:bytes}`, `{type:number,connect.type:bytes}`},
	{`{type:string,connect.type:bytes}`, `N`, "TYPE_CHANGED #/", "TYPE_CHANGED #/"},
	{`{type:integer,connect.type:int32}`, `{type:integer,connect.type:int64}`},
	{`{oneOf:[{type:"null"},{type:string,connect.type:bytes}]}`,
		`{oneOf:[{type:"null"},{type:number,connect.type:bytes}]}`},
	{`S`, `{oneOf:[{type:"null",title:"Not included"},S]}`, "TYPE_CHANGED #/"},
	{`{oneOf:[{type:"null"},{$ref:#/$defs/a}],$defs:{a:{type:object,CLOSED}}}`,
		`{oneOf:[{type:"null"},{$ref:#/$defs/a}],$defs:{a:{type:object,properties:{a:S},CLOSED}}}`,
		"COMBINED_TYPE_SUBSCHEMAS_CHANGED #/oneOf/1/properties/a"},
	{`{properties:{a:{default:null}},required:[a]}`, `{properties:{a:{}}}`},

	{`{items:I}`, `{items:N}`, "TYPE_NARROWED #/items"},
	{`{minItems:2}`, `{minItems:1}`, "MIN_ITEMS_INCREASED #/minItems"},
	{`{uniqueItems:true}`, `{}`, "UNIQUE_ITEMS_ADDED #/uniqueItems"},
	{`{items:[I],additionalItems:S}`, `{D20,prefixItems:[I],items:S}`},
	{`{items:[I,S]}`, `{items:[I]}`, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL #/items/1"},
	{`{items:[I],additionalItems:false}`, `{D20,prefixItems:[I,S],items:false}`,
		"ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL #/items/1"},
	{`{items:[I],additionalItems:false}`, `{items:[I]}`, "ADDITIONAL_ITEMS_REMOVED #/additionalItems"},
	{`{items:[I],additionalItems:N}`, `{items:N}`, "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/items/0"},
	{`{contains:I}`, `{contains:N}`, "CONTAINS_NARROWED #/contains"},

	{`S`, `{oneOf:[I,S]}`, "TYPE_CHANGED #/"},
	{`{type:[string,integer]}`, `{oneOf:[I,S]}`},
	{`{oneOf:[I,S]}`, `{oneOf:[S,{type:array},I]}`, "SUM_TYPE_NARROWED #/oneOf"},
	{`{anyOf:[I,S]}`, `{anyOf:[S,N]}`, "SUM_TYPE_NARROWED #/anyOf"},
	{`{oneOf:[I,S]}`, `{anyOf:[I,S]}`, "COMBINED_TYPE_CHANGED #/"},
	{`{oneOf:[S,{type:array,items:I}]}`, `{oneOf:[S,{type:array,items:N}]}`,
		"COMBINED_TYPE_SUBSCHEMAS_CHANGED #/oneOf/1/items"},
	{`{allOf:[S,{maxLength:1}]}`, `{allOf:[S]}`, "MAX_LENGTH_ADDED #/allOf/1/maxLength"},
	{`{allOf:[{properties:{a:S}},{properties:{b:I}}]}`, `{properties:{a:S,b:I}}`},
	{`{not:N}`, `{not:I}`, "NOT_TYPE_EXTENDED #/not"},
	{`{not:{}}`, `{not:{properties:{a:{default:1}},required:[a]}}`, "NOT_TYPE_EXTENDED #/not"},
	{`{if:S,then:{maxLength:1},else:I}`, `{if:S,then:{maxLength:1},else:N}`, "TYPE_NARROWED #/else"},
	{`{if:S,then:{maxLength:1}}`, `{}`, "MAX_LENGTH_ADDED #/then/maxLength"},
	{`{D20,unevaluatedProperties:false}`, `{CLOSED}`},
	{`{D20,allOf:[{}],unevaluatedProperties:false}`, `{}`, "COMBINED_TYPE_CHANGED #/unevaluatedProperties"},

	{`{items:{$ref:#/$defs/a},$defs:{a:I}}`, `{items:N}`, "TYPE_NARROWED #/items"},
	{`{properties:{a:I,next:{$ref:#}}}`, `{properties:{a:N,next:{$ref:#}}}`, "TYPE_NARROWED #/properties/a"},
	{`{anyOf:[I,{type:array,items:{$ref:#}}]}`, `{anyOf:[N,{type:array,items:{$ref:#}}]}`, "SUM_TYPE_NARROWED #/anyOf"},
}

func verdict(reader, writer *Schema, policy schema.Policy) string {
	for _, f := range reader.CanRead(writer, policy) {
		if f.Reason == "" || strings.Contains(f.Reason, "%!") {
			return "bad reason: " + f.Reason
		}
	}
	if found := reader.CanRead(writer, policy); found != nil {
		return found[0].Kind + " " + found[0].Path
	}
	return ""
}

func TestCompatibility(t *testing.T) {
	t.Parallel()
	for _, c := range compatibilityCases {
		a, b := mustParse(t, c[0]), mustParse(t, c[1])
		if got := [4]string{c[0], c[1], verdict(a, b, ""), verdict(b, a, "")}; got != c {
			t.Errorf("got %q, want %q", got, c[2:])
		}
	}
	const text = `{properties:{a:{$ref:other}}}`
	got := verdict(mustParse(t, text, "other", "I"), mustParse(t, text, "other", "N"), "")
	if got != "TYPE_NARROWED #/properties/a" {
		t.Errorf("a changed dependency: %q", got)
	}
}

func TestLenientPolicy(t *testing.T) {
	t.Parallel()
	for pair, want := range map[[2]string]bool{ // reader, writer
		{`{properties:{a:S}}`, `{}`}:                                                                    true,
		{`{CLOSED}`, `{properties:{a:S},CLOSED}`}:                                                       true,
		{`{properties:{a:S},required:[a]}`, `{}`}:                                                       false,
		{`{CLOSED}`, `{properties:{a:S},required:[a],CLOSED}`}:                                          true,
		{`{properties:{a:{type:string,default:x}},required:[a]}`, `{}`}:                                 true,
		{`{CLOSED}`, `{}`}:                                                                              true,
		{`{additionalProperties:S}`, `{}`}:                                                              true,
		{`{additionalProperties:S}`, `{additionalProperties:I}`}:                                        false,
		{`{oneOf:[S,{properties:{a:S,b:S}}]}`, `{oneOf:[S,{properties:{a:S}}]}`}:                        true,
		{`{oneOf:[{properties:{a:S}}]}`, `{oneOf:[{properties:{a:S}},{properties:{b:S}}]}`}:             false,
		{`{properties:{a:S}}`, `{allOf:[{},{properties:{a:I}}]}`}:                                       false,
		{`{anyOf:[{properties:{a:S}}]}`, `{allOf:[` + repeat(5, `{anyOf:[{properties:{a:I}}]}`) + `]}`}: false,
	} {
		if got := verdict(mustParse(t, pair[0]), mustParse(t, pair[1]), schema.Lenient); (got == "") != want {
			t.Errorf("%s: %q", pair, got)
		}
	}
}

func TestLargeComparisons(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	var cyclic []string
	for _, name := range strings.Split(repeat(25, "dTHIS"), ",") {
		cyclic = append(cyclic, name+`:{type:object,properties:{z:LEAF,`+
			repeat(25, `pTHIS:{oneOf:[S,{$ref:#/definitions/dTHIS}]}`)+`}}`)
	}
	for text, tooComplex := range map[string]bool{
		doubling(`{properties:{a:R,b:R}}`, "LEAF"): false,
		doubling(`{allOf:[R,R]}`, "LEAF"):          false,
		`{allOf:[` + repeat(40, `{anyOf:[{minLength:THIS},{maxLength:THIS}]}`) + `,{anyOf:[LEAF,S]}]}`: true,
		`{oneOf:[` + repeat(100, `{type:object,properties:{tag:{const:THIS},a:LEAF}}`) + `]}`:          false,
		`{$ref:#/definitions/d0,definitions:{` + strings.Join(cyclic, ",") + `}}`:                      false,
	} {
		tight := mustParse(t, strings.ReplaceAll(text, "LEAF", "I"))
		loose := mustParse(t, strings.ReplaceAll(text, "LEAF", "N"))
		found := loose.CanRead(tight, "")
		if (found != nil) != tooComplex || tooComplex && found[0].Kind != "SCHEMA_TOO_COMPLEX" {
			t.Errorf("%.70s: %v", text, found)
		}
		if tooComplex {
			continue
		}
		if found = tight.CanRead(loose, ""); found == nil || found[0].Kind == "SCHEMA_TOO_COMPLEX" {
			t.Errorf("%.70s, tightened: %v", text, found)
		}
	}
}
