package serde

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/registry/schema"
)

type afterMap struct{ Resolver }

func (afterMap) SchemaByID(context.Context, int32, string) (schema.Source, error) {
	return schema.Source{Type: schema.Protobuf, Text: `syntax = "proto3"; message M { map<string, string> m = 1;
		message A { string a = 1; bool x = 2; bool same = 4; }
		message B { int32 b = 1; bool y = 3; bool same = 4; message C {} } }`}, nil
}

func TestPayloadDecidesWhetherIndexesCountMaps(t *testing.T) {
	t.Parallel()
	d := NewDecoder(afterMap{})
	for _, c := range []struct {
		path          []int
		payload, want string
	}{
		{[]int{0, 0}, "", `M.A{"a"`}, {[]int{0, 2}, "", `M.B{"b"`},
		{[]int{0, 1}, "\x0a\x01a", `M.A{"a":"a"`}, {[]int{0, 1}, "\x08\x07", `M.B{"b":7`},
		{[]int{0, 1}, "\x10\x01", `M.A{"a"`}, {[]int{0, 1}, "\x18\x01", `M.B{"b"`},
		{[]int{0, 1}, "\x20\x01", "M.A or M.B"}, {[]int{0, 1}, "\x08", "truncated"},
		{[]int{0, 1, 0}, "", "M.B.C{}"}, {[]int{0, 2, 0}, "", "M.B.C{}"},
	} {
		value := append(AppendFrame(nil, ID{Number: 1}, schema.Protobuf, c.path), c.payload...)
		out, err := d.Decode(t.Context(), &kgo.Record{Value: value}, Value)
		got := fmt.Sprintf("%s%s %v", out.Name, out.JSON, err)
		if !strings.Contains(got, c.want) || err != nil && out.Name != "" {
			t.Errorf("%v, %q: got %s, want %s", c.path, c.payload, got, c.want)
		}
	}
}
