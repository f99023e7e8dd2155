package connect

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestClientSettings: what is wrong with the settings of a client is said by the name of the
// setting, and without the password.
func TestClientSettings(t *testing.T) {
	t.Parallel()
	const module = `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required `
	for text, wrong := range map[string]string{
		"":                              "",
		"security.protocol=PLAINTEXT\n": "",
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n" + module +
			`username="a" password="secret" tokenauth="true";`: "",
		"client.id=x\nsecurity.protocol=SSL\n":                    "",
		"security.protocol=TLS\n":                                 "security.protocol",
		"security.protocol=SSL\nssl.truststore.location=/nowhere": "ssl.truststore.location",
		"security.protocol=SASL_PLAINTEXT\n":                      "sasl.mechanism",
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" + module +
			`username="a" password="secret`: "sasl.jaas.config",
	} {
		path := filepath.Join(t.TempDir(), "client.properties")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := (&Flags{Bootstrap: "broker.invalid", Settings: path}).Read(t.Context())

		said := ""
		if err != nil {
			said = err.Error()
		}
		if (said == "") != (wrong == "") || !strings.Contains(said, wrong) || strings.Contains(said, "secret") {
			t.Errorf("with %q: %v, want %q", text, err, wrong)
		}
	}
}

func TestKcatHasNoEscapes(t *testing.T) {
	t.Parallel()
	const password = `a\\b\:"\u0041\`
	flags := Flags{Settings: filepath.Join(t.TempDir(), "kcat.conf")}
	text := "sasl.username=m\xfcller\r\nsasl.password=" + password + "\r\nsecurity.protocol=sasl_ssl\r\n" +
		"sasl.mechanisms=PLAIN\r\nmetadata.broker.list=sasl_ssl://b:1"
	if err := os.WriteFile(flags.Settings, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := flags.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if user, got := cfg.Login(); user != "müller" || got != password || cfg.Brokers[0] != "b:1" {
		t.Errorf("%s with %s at %s", user, got, cfg.Brokers)
	}
}
