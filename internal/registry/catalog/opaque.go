package catalog

import (
	"cmp"
	"slices"
)

// keepOpaque makes the draft stand for its exact text, which cannot be parsed because of cause. It returns cause unless
// that text is being imported, or was.
func (d *draft) keepOpaque(cause error) error {
	if code := CodeOf(cause); code != InvalidSchema && code != TooLarge {
		return cause
	}
	d.Normalized = hashText(d.Text)
	d.Opaque, d.reprinted, d.parsed, d.strictErr = true, d.Normalized, nil, cmp.Or(d.strictErr, cause)

	imported := slices.ContainsFunc(d.similar(), func(sc *Schema) bool {
		versions, _ := d.state.Uses(d.subject, sc.ID)
		return sc.Opaque && len(versions) > 0
	})
	if imported || d.request.ID > 0 && d.request.AllowOpaque {
		return nil
	}
	return cause
}
