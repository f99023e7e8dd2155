//go:build e2e

package console

import (
	"testing"

	"varve/internal/test/testenv"
)

func TestAnAdministratorEdits(t *testing.T) {
	testenv.All(t)
	o := openOffice(t)
	o.open("security")
	o.logIn("admin")
	o.click("#add")
	o.submit("name", "bob")
	o.look("edit-user")
	o.submit("password", "a long secret")
	o.see("table", "bob")

	for page, fields := range map[string][]string{
		"security?list=acls":   {"principal", "bob", "name", "salaries"},
		"security?list=quotas": {"user", "bob", "limit", "1000000"},
		"schemas":              {"schema", `"int"`, "name", "bob-value"},
	} {
		o.open(page)
		o.click("#add")
		o.submit(fields...)
		o.see("#effect", "bob")
		o.look("edit-" + fields[0])
		o.click("#confirm")
		o.open(page)
		o.see("table", "bob")
	}

	o.open("subject?name=bob-value")
	o.click("#add")
	o.submit("schema", `"boolean"`, "name", "bob-value")
	o.see("[role=alert]", "not compatible")
}
