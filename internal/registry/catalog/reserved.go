package catalog

import (
	"fmt"
	"slices"
	"strings"
)

// reservedProperty lists, with commas, the names that no top-level field may have.
const reservedProperty = "confluent:reserved"

// reservedFields returns the names, sorted.
func (m *Metadata) reservedFields() (names []string) {
	for name := range strings.SplitSeq(m.property(reservedProperty), ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return sortedSet(names)
}

// checkReservedFields returns what the setting validateFields rules out, at any compatibility level.
func (d *draft) checkReservedFields() (messages []string) {
	if d.config.ValidateFields == nil || !*d.config.ValidateFields {
		return nil
	}
	reserved := d.Metadata.reservedFields()
	for _, name := range d.previous.Metadata.reservedFields() {
		if _, kept := slices.BinarySearch(reserved, name); !kept {
			messages = append(messages, fmt.Sprintf(
				"RESERVED_FIELD_REMOVED at /%.1000s: the latest version reserves it: keep it in %s",
				name, reservedProperty))
		}
	}
	if p, ok := d.parsed.(interface{ FieldNames() []string }); ok {
		for _, name := range sortedSet(p.FieldNames()) {
			if _, used := slices.BinarySearch(reserved, name); used {
				messages = append(messages, fmt.Sprintf(
					"RESERVED_FIELD_USED at /%.1000s: the name is in %s: rename the field", name, reservedProperty))
			}
		}
	}
	return messages[:min(len(messages), maxMessages)]
}
