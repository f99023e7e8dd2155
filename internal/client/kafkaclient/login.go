package kafkaclient

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"varve/internal/base/textinput"
	"varve/security"
)

// loginKeys are those of Keys that each choose a way to log in.
var loginKeys = []string{"user", "oauth.token", "oauth.token.file", "oauth.token.url"}

// loginsOf returns the loginKeys that have a value.
func loginsOf(given map[string]string) []string {
	return slices.DeleteFunc(slices.Clone(loginKeys), func(key string) bool { return given[key] == "" })
}

// IsSecret reports whether the value of one of Keys must not be shown. Each such key has a second
// form, KEY.file.
func IsSecret(key string) bool {
	return key == "pass" || key == "oauth.token" || key == "oauth.client.secret"
}

// readSecretFiles sets the password and the client secret from their files, unless they are given.
func readSecretFiles(given map[string]string) (err error) {
	for _, key := range []string{"pass", "oauth.client.secret"} {
		if path := given[key+".file"]; path != "" && given[key] == "" {
			if given[key], err = readSecret(key+".file", path); err != nil {
				return err
			}
		}
	}
	return nil
}

// readSecret returns the first line of the file that a setting names.
func readSecret(setting, path string) (secret string, err error) {
	data, err := textinput.ReadBytes(path)
	if err == nil {
		secret, err = textinput.Secret(path, data)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", setting, err)
	}
	return secret, nil
}

// oauthSettings has the client setting for each short name. Those that Kafka lacks keep theirs.
var oauthSettings = map[string]string{"oauth.token.url": tokenURLKey, "oauth.client.id": clientIDKey,
	"oauth.client.secret": clientSecretKey, "oauth.scope": scopeKey,
	"oauth.token": "oauth.token", "oauth.token.file": "oauth.token.file", "oauth.ca": "oauth.ca"}

// translateLogin is translate for the login. It returns true if given asks for one.
func translateLogin(given, set map[string]string) (bool, error) {
	for key, name := range oauthSettings {
		set[name] = cmp.Or(given[key], set[name])
	}
	mechanism := strings.ToUpper(strings.TrimSpace(given["sasl.mechanism"]))
	if mechanism != "" {
		if err := checkMechanism(mechanism); err != nil {
			return false, err
		}
		set["sasl.mechanism"] = mechanism
	}

	switch logins := loginsOf(given); {
	case len(logins) > 1:
		return false, fmt.Errorf("%s are different ways to log in: give one", strings.Join(logins, " and "))
	case len(logins) == 0 && given["oauth.client.id"] == "":
		return mechanism == security.OAuthBearer, nil
	case mechanism != "" && (mechanism == security.OAuthBearer) == (given["user"] != ""):
		return false, fmt.Errorf("sasl.mechanism is %s: the oauth settings go with OAUTHBEARER, and user with the "+
			"others", mechanism)
	case given["user"] == "":
		set["sasl.mechanism"] = security.OAuthBearer
		return true, nil
	}

	if set["sasl.mechanism"] == "" || set["sasl.mechanism"] == security.OAuthBearer {
		set["sasl.mechanism"] = security.ScramSHA256
	}
	set["sasl.jaas.config"] = loginModule(given["user"], given["pass"])
	return true, nil
}

func checkMechanism(mechanism string) error {
	switch mechanism {
	case security.Plain, security.ScramSHA256, security.ScramSHA512, security.OAuthBearer:
		return nil
	}
	return invalidValue("sasl.mechanism", mechanism, "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER")
}

// loginModule returns sasl.jaas.config for a user.
func loginModule(user, password string) string {
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	return fmt.Sprintf(`login required username="%s" password="%s";`, quote.Replace(user), quote.Replace(password))
}
