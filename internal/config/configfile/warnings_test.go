package configfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/config/environ"
)

func find(t *testing.T, extension, text string, variables ...string) *Settings {
	t.Helper()
	path := filepath.Join(t.TempDir(), "varve."+extension)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := Find(environ.With(t.Context(), append(environ.Vars{}, variables...)), path)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return s
}

func TestSettingsCountAsWritten(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ extension, text, want string }{
		{"yaml", "---\nnode.id: 1\n---\n---\nbroker.rack: a\n", "broker.rack:a node.id:1"},
		{"yaml", "super.users:\n- User:a\n- User:CN=b,O=c\n", "super.users:User:a;User:CN=b,O=c"},
		{"json", `{"super.users": ["User:a", "User:b"]}`, "super.users:User:a;User:b"},
		{"yaml", "num.partitions: 010", "num.partitions:10"},
		{"yaml", "broker.rack: 'K\xf6ln #1'", "broker.rack:Köln #1"},
		{"json", `{"log.retention.ms": 9223372036854775807}`, "log.retention.ms:9223372036854775807"},
		{"json", `{"log.retention.ms": 6.048e8}`, "log.retention.ms:604800000"},
		{"toml", `"log.segment.bytes" = "1GiB"`, "log.segment.bytes:1073741824"},
		{"properties", "log.retention.ms=7d\nbroker.rack=7d", "broker.rack:7d log.retention.ms:604800000"},
		{"properties", `ssl.key.password="a #${B}"`, `ssl.key.password:"a #${B}"`},
	} {
		if s := find(t, c.extension, c.text); fmt.Sprint(s.Set) != "map["+c.want+"]" || s.Warnings != nil {
			t.Errorf("%q: %+v, want %s", c.text, s, c.want)
		}
	}
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ extension, text, variable, want string }{
		{"properties", `log.dirs="/data"`, "", ":1 the quotes"},
		{"properties", "\nlog.dirs=/data # disk", "", ":2 the comment"},
		{"properties", "super.users=User:a, User:b", "", ":1 commas"},
		{"yaml", "node.id: 1\n---\nbroker.rack: ${env:RACK}", "", ":3 variables"},
		{"yaml", "node.id: 010", "", "means 8"},
		{"yaml", "", "VARVE_LOG_RETENTION_HOUR=-1", "write VARVE_LOG_RETENTION_HOURS"},
		{"yaml", "", "VARVE_RETENTION_MS=-1", "write VARVE_LOG_RETENTION_MS"},
		{"yaml", "", "VARVE_VARVE_BUCKET_URL=s3://a", "write VARVE_BUCKET_URL"},
		{"yaml", "", "VARVE_BUCKET_URI=s3://a", "write VARVE_BUCKET_URL"},
	} {
		got := find(t, c.extension, c.text, c.variable).Warnings
		if len(got) != 1 || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%+v: %v", c, got)
		}
	}

	s := find(t, "yaml", "node.id: 01", "VARVE_BROKERS=a", "VARVE_SASL_MECHANISM=PLAIN", "VARVE_ADMIN_URL=a",
		"VARVE_TLS_CA=a", "VARVE_USER=a", "VARVE_BUCKET_URL=a", "VARVE_SASL_JAAS_CONFIG=a", "VARVE_LOG_ROLL_MS=1s")
	if s.Warnings != nil || s.Set["log.roll.ms"] != "1000" {
		t.Errorf("%+v", s)
	}
}

func FuzzStructured(f *testing.F) {
	f.Add("a: &x [1]\n---\n<<: {b: *x}\n")
	f.Add(`{"a": [1e3, null]}`)
	f.Fuzz(func(_ *testing.T, text string) {
		_, _ = parse("f.yaml", text)
		_, _ = parse("f.json", text)
	})
}
