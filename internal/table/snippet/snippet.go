// Package snippet writes the configuration by which query engines reach the catalog.
package snippet

import (
	_ "embed" // for the templates
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"unicode/utf16"

	"varve/internal/base/textfmt"
)

// Region is that of the catalog's S3 endpoint. Clients need one, and any would do.
const Region = "us-east-1"

// Engines are the names that For takes.
var Engines = []string{"duckdb", "spark", "trino", "pyiceberg", "clickhouse"}

// A Target is a catalog and a way to log in. It has no secrets.
type Target struct {
	URL   string // of a broker's HTTP port, as https://broker-1:9644
	User  string // logs in with VARVE_PASS; empty: does not
	OAuth bool   // logs in with VARVE_OAUTH_TOKEN
	CA    string // a PEM file for DuckDB to trust; empty: the system's
}

//go:embed engines.tmpl
var source string

var templates = template.Must(template.New("").Funcs(template.FuncMap{
	"sql":      func(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" },
	"chsql":    func(s string) string { return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(s) + "'" },
	"python":   strconv.QuoteToASCII,
	"property": property,
}).Parse(source))

// For returns what an engine takes to get a catalog named varve.
func For(engine string, t Target) (string, error) {
	if !slices.Contains(Engines, engine) {
		return "", fmt.Errorf("unknown engine %q: take one of %s", engine, strings.Join(Engines, ", "))
	}
	if strings.Contains(t.User, ":") {
		return "", fmt.Errorf("engines end a user's name at the first colon: take another user than %q", t.User)
	}
	for _, text := range []string{t.URL, t.User, t.CA} {
		// Spark and Trino expand ${...}, and have no escape for it.
		if textfmt.Printable(text) != text || strings.Contains(text, "${") {
			return "", fmt.Errorf("%q cannot be quoted for engines: it must have no control character and no ${", text)
		}
	}
	var out strings.Builder
	base := strings.TrimRight(t.URL, "/")
	if strings.Count(base, "/") > 2 { // S3 clients sign the path, which begins with the bucket
		return "", fmt.Errorf("engines need the root of the HTTP port: remove the path from %s", t.URL)
	}
	err := templates.ExecuteTemplate(&out, engine, map[string]any{"S3": base, "URI": base + "/iceberg",
		"Tokens": base + "/iceberg/v1/oauth/tokens", "User": t.User, "OAuth": t.OAuth, "CA": t.CA, "Region": Region})
	return out.String(), err
}

// property escapes a value of a Java properties file, for any encoding.
func property(value string) string {
	var out strings.Builder
	for _, unit := range utf16.Encode([]rune(value)) {
		if unit <= ' ' || unit > '~' || unit == '\\' {
			fmt.Fprintf(&out, `\u%04x`, unit)
		} else {
			out.WriteByte(byte(unit))
		}
	}
	return out.String()
}
