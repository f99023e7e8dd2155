package serde

import (
	"encoding/json"

	"varve/internal/registry/schema"
)

// JSONFields are what an exported record has beside its bytes, for a key or value with a schema.
type JSONFields struct {
	KeySchema    *SchemaInfo     `json:"key_schema,omitempty"`
	KeyDecoded   json.RawMessage `json:"key_decoded,omitempty"`
	KeyError     string          `json:"key_error,omitempty"`
	ValueSchema  *SchemaInfo     `json:"value_schema,omitempty"`
	ValueDecoded json.RawMessage `json:"value_decoded,omitempty"`
	ValueError   string          `json:"value_error,omitempty"`
}

// SchemaInfo names the schema by which a key or value was decoded.
type SchemaInfo struct {
	ID   *int32      `json:"id,omitempty"`
	GUID string      `json:"guid,omitempty"`
	Type schema.Type `json:"type"`
	Name string      `json:"name,omitempty"`
}

// Schema returns nil if nothing was decoded.
func (d Decoded) Schema() *SchemaInfo {
	switch {
	case d.JSON == nil:
		return nil
	case d.ID.IsGUID:
		return &SchemaInfo{GUID: d.ID.String(), Type: d.Type, Name: d.Name}
	}
	return &SchemaInfo{ID: new(d.ID.Number), Type: d.Type, Name: d.Name}
}
