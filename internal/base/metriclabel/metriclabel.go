// Package metriclabel makes values of Prometheus' labels from names that clients have chosen.
package metriclabel

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode/utf8"
)

const (
	// maxKept is how many bytes of a name a label shows.
	maxKept = 200
	// mark stands between what is shown of a name and its hash.
	mark = "…"
)

// Of returns the label for a name. That is the name itself, unless it is long or no valid UTF-8.
// Then the label shows its beginning and a hash. Different names get different labels, because two
// series with the same labels would fail the whole scrape.
func Of(name string) string {
	// A name with the mark could be the label of another name.
	if len(name) <= maxKept && utf8.ValidString(name) && !strings.Contains(name, mark) {
		return name
	}

	hash := sha256.Sum256([]byte(name))
	shown := strings.ToValidUTF8(name[:min(len(name), maxKept)], "?")
	return fmt.Sprintf("%s%s%x", shown, mark, hash[:16])
}
