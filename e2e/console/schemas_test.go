//go:build e2e

package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"varve/internal/test/testenv"
)

// TestAPersonUsesSchemas produces by a schema, finds the record by a field, and follows it to its schema's changes.
func TestAPersonUsesSchemas(t *testing.T) {
	testenv.All(t)
	s := openShop(t)
	registry, err := sr.NewClient(sr.URLs(s.cluster.Broker(1).Registry))
	s.must(err)
	for _, fields := range []string{`{"name":"cents","type":"int"}`,
		`{"name":"cents","type":"long"},{"name":"currency","type":"string","default":"EUR"}`} {
		_, err := registry.CreateSchema(t.Context(), "payments-value",
			sr.Schema{Schema: `{"type":"record","name":"Payment","fields":[` + fields + `]}`})
		s.must(err)
	}
	s.open("topics/payments/produce")
	s.look("produce-by-schema")
	s.submit("value", `{"cents":700}`, "valueschema", "payments-value")
	s.reloadUntil("topics/payments?where=cents>500", "#records", `"currency":"EUR"`)
	s.look("decoded")
	s.click(".record a.badge")
	s.see(".diff ins", "long")
	s.look("subject")
	s.open("schemas")
	s.see(".subjects", "payments-value")
	s.look("subjects")
}
