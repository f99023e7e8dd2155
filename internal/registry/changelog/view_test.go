package changelog

import (
	"testing"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

func TestSupersededSchemaKeepsWhatItRefersTo(t *testing.T) {
	t.Parallel()
	state := catalog.NewState()
	state.Apply(registration("inner", 1, idGap+1, "of the new epoch")...)
	outer := registration("outer", 1, 2, "outer")
	outer[0].Schema.References = []schema.Reference{{Name: "I", Subject: "inner", Version: 1}}
	outer[0].Schema.Targets = []catalog.SchemaKey{{Context: catalog.DefaultContext, ID: 1}}

	keepIDs(state, entry{changes: registration("inner", 1, 1, "superseded")})
	ref := keepIDs(state, entry{changes: outer})[0].Schema.References[0]
	if v, err := state.Version(ref.Subject, ref.Version, true); v.ID != 1 {
		t.Errorf("clients resolve the reference to id %d, %v", v.ID, err)
	}
}
