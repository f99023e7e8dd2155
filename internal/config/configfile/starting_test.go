package configfile

import (
	"testing"
)

// TestLoginModuleComesFromTheEnvironment: a password in the URL of Postgres switches off only the
// other places of that password.
func TestLoginModuleComesFromTheEnvironment(t *testing.T) {
	t.Setenv("VARVE_SASL_JAAS_CONFIG", "module")
	t.Setenv("VARVE_METADATA_PASSWORD_FILE", "file")
	set := map[string]string{"varve.metadata.url": "postgres://varve:secret@db/varve"}

	AddSecrets(t.Context(), set)
	if set["sasl.jaas.config"] != "module" || set["varve.metadata.password.file"] != "" {
		t.Errorf("the settings are %v", set)
	}
}
