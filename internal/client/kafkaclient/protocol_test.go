package kafkaclient

import (
	"fmt"
	"strings"
	"testing"
)

// TestProtocolOfAFile: a file that asks for TLS never silently yields a connection without it.
func TestProtocolOfAFile(t *testing.T) {
	t.Parallel()
	const login = "\nsasl.mechanism=PLAIN \nsasl.jaas.config=x required username=a password=secret;"
	const choices = "use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"
	for _, c := range []struct {
		file         string
		want         protocol
		err, warning string
	}{
		{file: "client.id=ssl\nlistener.security.protocol.map=SSL:SSL\nschema.registry.ssl.protocol=TLS"},
		{file: "security.protocol=PLAINTEXT \nproducer.security.protocol=SSL" + login},
		{file: "security.protocol=SSL\t", want: protocol{tls: true}},
		{file: "security.protocol=SASL_SSL " + login, want: protocol{tls: true, sasl: true}},
		{file: "security.protocol=sasl_plaintext" + login, want: protocol{sasl: true}},

		{file: "security.protocol=", err: choices},
		{file: "security.protocol=TLS", err: choices},
		{file: `security.protocol="SSL"`, err: choices},
		{file: "security.protocol=SSL # production", err: choices},
		{file: "security.protocol=SASL_TLS" + login, err: choices},
		{file: "security.protocol=SSL ssl.key.password=secret", err: choices},
		{file: "security_protocol=SSL", err: `"security_protocol"`},
		{file: "KAFKA_SECURITY_PROTOCOL='SASL_SSL'", err: `"KAFKA_SECURITY_PROTOCOL"`},
		{file: "securty.protocol=ssl", err: `"securty.protocol"`},
		{file: "security.portocol=SSL", err: `"security.portocol"`},
		{file: "sasl.jaas.config=x required password=secret; security.protocol=SASL_SSL", err: "a line of its own"},
		{file: "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.password=secret", err: "librdkafka"},

		{file: "ssl.truststore.location=ca.pem", warning: "not encrypted"},
		{file: login, warning: "not encrypted"},
		{file: "security.protocol=SSL\nssl.ca.locaton=ca.pem", want: protocol{tls: true}, warning: "misspelled"},
		{file: "security.protocol=SSL\nssl.ca.location=missing.pem", err: "ssl.ca.location"},
		{file: "security.protocol=SSL\nssl.ca.location=probe", want: protocol{tls: true}},
		{file: "security.protocol=SSL\nenable.ssl.certificate.verification=false", want: protocol{tls: true},
			warning: "certificates are verified"},
	} {
		file := map[string]string{}
		for line := range strings.SplitSeq(c.file, "\n") {
			name, value, _ := strings.Cut(line, "=")
			file[name] = value
		}
		got, err := (&Source{File: file, Env: func(string) (string, bool) { return "", false }}).Read()
		options, optionsErr := Options(file)
		said := fmt.Sprint(err)
		switch {
		case said != fmt.Sprint(optionsErr):
			t.Errorf("%q: Read says %v, and Options %v", c.file, err, optionsErr)
		case (err == nil) != (c.err == "") || !strings.Contains(said, c.err) || strings.Contains(said, "secret"):
			t.Errorf("%q: %v, want %q", c.file, err, c.err)
		case err != nil:
		case got.protocol != c.want || len(options) != len(got.options):
			t.Errorf("%q: %+v with %d and %d options, want %+v", c.file, got.protocol, len(got.options),
				len(options), c.want)
		case (got.Warning == "") != (c.warning == "") || !strings.Contains(got.Warning, c.warning):
			t.Errorf("%q: warning %q, want %q", c.file, got.Warning, c.warning)
		}
	}
}
