package kafkaclient

import (
	"errors"
	"regexp"
	"strings"

	"varve/internal/base/textinput"
	"varve/internal/config/configfile"
)

// librdkafkaLine matches the lines with credentials or paths by names that only librdkafka has.
var librdkafkaLine = regexp.MustCompile(`(?m)^[ \t]*(sasl\.(username|password|oauthbearer\.client\.(id|secret))|` +
	`(ssl|https)\.(ca|certificate|key)\.location)[ \t]*=.*`)

// ReadProperties returns the settings of a client.properties or kcat.conf. Its errors do not
// name path.
func ReadProperties(path string) (map[string]string, error) {
	data, err := textinput.ReadBytes(path)
	if inFile, ok := errors.AsType[*textinput.Error](err); ok {
		return nil, &textinput.Error{Line: inFile.Line, Err: inFile.Err}
	}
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
