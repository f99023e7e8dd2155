package urls

import (
	"net/url"
	"strings"
)

// PostgresWith adds a parameter to a Postgres URL of either form. It counts more than one of the same name
// that the URL has already. The URL is not parsed: with several hosts, or some passwords, it is one
// for Postgres alone.
func PostgresWith(address, name, value string) string {
	_, rest, isURL := strings.Cut(address, "://")
	if !isURL { // host=... user=...
		return address + " " + name + "='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
	}

	// The parameters begin with a question mark. One before the @ belongs to the password.
	if i := strings.IndexAny(rest, "@/"); i >= 0 && rest[i] == '@' {
		rest = rest[i+1:]
	}
	separator := "?"
	if strings.Contains(rest, "?") {
		separator = "&"
	}
	return address + separator + name + "=" + strings.ReplaceAll(url.QueryEscape(value), "+", "%20")
}
