package snippet

import (
	"strings"
	"testing"
)

func TestUsersTextStaysText(t *testing.T) {
	t.Parallel()
	for engine, want := range map[string]string{
		"duckdb":     `CLIENT_ID 'o''"\é', CLIENT_SECRET getenv('VARVE_PASS')`,
		"spark":      `credential=o'"\u005c\u00e9:${env:VARVE_PASS}`,
		"trino":      `credential=o'"\u005c\u00e9:${ENV:VARVE_PASS}`,
		"pyiceberg":  `"o'\"\\\u00e9:" + os.environ["VARVE_PASS"]`,
		"clickhouse": `'o\'"\\é:<password>'`,
	} {
		got, err := For(engine, Target{URL: "https://broker:1/", User: `o'"\é`})
		if err != nil || !strings.Contains(got, want) || !strings.Contains(got, "https://broker:1/iceberg") {
			t.Errorf("%s: %v\n%s", engine, err, got)
		}
		for _, user := range []string{"a:b", "a\nb", "${HOME}"} {
			if _, err := For(engine, Target{User: user}); err == nil {
				t.Errorf("%s takes %q", engine, user)
			}
		}
	}
}
