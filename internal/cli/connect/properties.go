package connect

import (
	"errors"
	"os"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textinput"
	"varve/internal/client/kafkaclient"
	"varve/internal/config/configfile"
)

// ClientOptions reads a client.properties of Kafka's tools, and returns options for the same
// encryption and login. Other settings in the file are ignored.
func ClientOptions(path string) ([]kgo.Opt, error) {
	set, err := ReadClientProperties(path)
	if err != nil {
		return nil, err
	}
	return kafkaclient.Options(set)
}

// librdkafkaLine matches the lines with credentials or paths by names that only librdkafka has.
var librdkafkaLine = regexp.MustCompile(`(?m)^[ \t]*(sasl\.(username|password|oauthbearer\.client\.(id|secret))|` +
	`(ssl|https)\.(ca|certificate|key)\.location)[ \t]*=.*`)

// ReadClientProperties returns the settings of a client.properties or kcat.conf. Its errors do not
// name path.
func ReadClientProperties(path string) (map[string]string, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	text, err := textinput.Decode("", data)
	if err != nil {
		return nil, err
	}

	// kcat knows neither escapes nor continued lines.
	text = librdkafkaLine.ReplaceAllStringFunc(text, strings.NewReplacer(`\`, `\\`).Replace)
	set := map[string]string{}
	return set, configfile.ParseProperties(text, set)
}
