//go:build e2e

package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testenv"
)

// TestConnectLogsIn has a worker of Connect and its connectors prove who they are to three brokers,
// by a password, a token and a certificate. The sink begins when the brokers have another
// certificate.
func TestConnectLogsIn(t *testing.T) {
	testenv.All(t)
	if *against != "varve" || *only != "" && *only != "java-connect" {
		t.Skip("only Varve is set up for logins, and only Connect is asked here")
	}
	for _, by := range []protection{byPassword, byToken, byCertificate} {
		t.Run(string(by), func(t *testing.T) {
			s := safeSite(t, 3, by)
			makeTopicBy(t, s.franz(t), "lines", partitions, nil)
			job := &connectJob{dir: t.TempDir(), addr: s.bootstrap()}
			for _, line := range s.safety.javaLogin(t) {
				job.settings += fmt.Sprintf("%[1]s\nproducer.%[1]s\nconsumer.%[1]s\n", line)
			}
			var err error
			if job.in, err = os.Create(filepath.Join(job.dir, "in.txt")); err != nil {
				t.Fatal(err)
			}
			defer job.in.Close()

			one := job.worker(t, "one")
			one.configure(t, "source",
				fmt.Sprintf(`{"connector.class": "FileStreamSource", "file": %q, "topic": "lines"}`, job.in.Name()))
			job.send(t)
			s.renew(t)
			one.configure(t, "sink", `{"connector.class": "FileStreamSink", "file": "out.txt", "topics": "lines"}`)
			job.deliver(t)
		})
	}
}

// javaLogin returns the settings of a Java client that has the password, the token or the
// certificate which the client programs get.
func (s *safety) javaLogin(t *testing.T) []string {
	t.Helper()
	given := map[string]string{}
	for _, variable := range s.environment {
		name, value, _ := strings.Cut(variable, "=")
		given[name] = value
	}

	settings := []string{"ssl.truststore.type=PEM", "ssl.truststore.location=" + given["KAFKA_CA"]}
	if given["KAFKA_PASSWORD"] != "" {
		return append(settings, "security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-512",
			"sasl.jaas.config="+scramModule)
	}
	if own := given["KAFKA_CERTIFICATE"]; own != "" {
		return append(settings, "security.protocol=SSL", "ssl.keystore.type=PEM", "ssl.keystore.location="+own)
	}

	// Java's client reads a token from a file, if a property of the JVM allows that file.
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(given["KAFKA_TOKEN"]), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("JAVA_TOOL_OPTIONS", "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file://"+file)

	const classes = "org.apache.kafka.common.security.oauthbearer."
	return append(settings, "security.protocol=SASL_SSL", "sasl.mechanism=OAUTHBEARER",
		"sasl.jaas.config="+classes+"OAuthBearerLoginModule required;",
		"sasl.login.callback.handler.class="+classes+"OAuthBearerLoginCallbackHandler",
		"sasl.oauthbearer.token.endpoint.url=file://"+file)
}
