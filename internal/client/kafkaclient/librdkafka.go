package kafkaclient

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"varve/internal/base/textinput"
)

// The settings that hold PEM text.
const (
	caKey         = "ssl.truststore.certificates"
	certKey       = "ssl.keystore.certificate.chain"
	privateKeyKey = "ssl.keystore.key"
)

// javaNames has Java's name for settings that librdkafka, and so kcat, calls otherwise.
var javaNames = map[string]string{
	"metadata.broker.list":           "bootstrap.servers",
	"sasl.mechanisms":                "sasl.mechanism",
	"sasl.oauthbearer.client.id":     clientIDKey,
	"sasl.oauthbearer.client.secret": clientSecretKey,
}

// pemSettings has the names under which each part of TLS can be given.
var pemSettings = []struct{ short, librdkafka, text, store string }{
	{"tls.ca", "ssl.ca", caKey, "ssl.truststore.location"},
	{"tls.cert", "ssl.certificate", certKey, "ssl.keystore.location"},
	{"tls.key", "ssl.key", privateKeyKey, "ssl.keystore.location"},
}

// normalize returns a trimmed copy of a file's settings, with Java's names added for librdkafka's.
// Where a file has both, Java's wins.
func normalize(file map[string]string) map[string]string {
	set := trimValues(file)
	for name, java := range javaNames {
		if set[java] == "" && set[name] != "" {
			set[java] = set[name]
		}
	}
	if set["sasl.jaas.config"] == "" && set["sasl.username"] != "" {
		set["sasl.jaas.config"] = loginModule(set["sasl.username"], set["sasl.password"])
	}
	return set
}

// loadLibrdkafkaPEM fills in the certificates and key that only librdkafka's settings name.
func loadLibrdkafkaPEM(set map[string]string) (err error) {
	for _, s := range pemSettings {
		if set[s.text]+set[s.store] == "" {
			if set[s.text], err = librdkafkaPEM(set, s.librdkafka); err != nil {
				return err
			}
		}
	}
	return nil
}

// librdkafkaPEM returns the text of PREFIX.pem, or else what is at PREFIX.location.
func librdkafkaPEM(set map[string]string, prefix string) (string, error) {
	path := set[prefix+".location"]
	if text := set[prefix+".pem"]; text != "" || path == "" || path == "probe" { // probe: the system's authorities
		return text, nil
	}
	return readPEM(prefix+".location", path)
}

// readPEM returns the text of a PEM file, or of the certificates in a directory. It is never empty,
// which would select the system's authorities.
func readPEM(setting, path string) (text string, err error) {
	if entries, notDir := os.ReadDir(path); notDir == nil {
		for _, entry := range entries {
			data, _ := textinput.ReadBytes(filepath.Join(path, entry.Name())) // as OpenSSL, skip what cannot be read
			if bytes.Contains(data, []byte("-----BEGIN CERTIFICATE")) {
				text += string(data) + "\n"
			}
		}
	} else if text, err = textinput.ReadFile(path); err != nil {
		return "", fmt.Errorf("%s: %w", setting, err)
	}
	if strings.TrimSpace(text) == "" {
		return "", fmt.Errorf("%s: %s has no PEM text", setting, path)
	}
	return text, nil
}
