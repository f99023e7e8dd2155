package console

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/console/internal/filter"
	"varve/console/internal/records"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

type failingResolver struct {
	serde.Resolver
	err error
}

func (r failingResolver) SchemaByID(context.Context, int32, string) (schema.Source, error) {
	return schema.Source{}, r.err
}

func TestFiltersFailOnlyForASchemaThatIsUnavailable(t *testing.T) {
	t.Parallel()
	outage := errors.New("unavailable")
	for _, c := range []struct {
		where, value string
		lookup, want error
	}{
		{"a = 1", "\x00\x00\x00\x00\x01x", outage, outage},
		{"a = 1", "\x00\x00\x00\x00\x01x", serde.ErrNotFound, nil},
		{"a = 1", "\x00\x00\x00\x00\x00\x00\x00\x01", outage, nil},
		{"", "\x00\x00\x00\x00\x01x", outage, nil},
	} {
		f, _ := filter.New(filter.Query{Where: c.where})
		v := &visit{ctx: t.Context(), decoder: serde.NewDecoder(failingResolver{err: c.lookup})}
		r := records.Reading{Config: records.Config{Filter: f, Decode: v.decode}}
		if _, err := r.Match(&kgo.Record{Value: []byte(c.value)}); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
