package debug

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"varve/internal/base/urls"
	"varve/internal/cli/output"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/security"
)

// shortestSecret is the length from which a known secret is hidden wherever it stands. A shorter
// one may be a common word, and the gaps would tell it. Such a one is hidden only where
// secretPlaces finds it.
const shortestSecret = 6

// secretWord matches the names of things that are secret.
const secretWord = `(?i:passw(?:or)?d|secret|token|credential|hmac|signature|access_?key|_pass\b)`

// secretPlaces match what is secret by the place where it stands. The first group of each stays.
var secretPlaces = []*regexp.Regexp{
	regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z)`),
	regexp.MustCompile(`(://[^/\s:@"]*:)[^\s"]+(@)`),
	regexp.MustCompile(`((?i:authorization)\W{1,6}(?:Basic|Bearer) )[\w.+/=~-]+`),
}

// secretStems has a part of each alternative of secretWord.
var secretStems = []string{"pass", "secret", "token", "credential", "hmac", "signature", "access"}

// namedPlaces are like secretPlaces, and begin with a secretWord. They cross a line's end only after a colon.
var namedPlaces = []*regexp.Regexp{
	regexp.MustCompile(`(` + secretWord + `[\w.-]*(?:=|\\?":\s*)\\")(?:[^"\\\n]|\\[^"\n]|\\\\\\")*`),
	regexp.MustCompile(`(` + secretWord + `[\w.-]*(?:=|":\s*)")(?:[^"\\\n]|\\.)*`),
	regexp.MustCompile(`(` + secretWord + `[\w.-]*=')[^'\n]*`),
	regexp.MustCompile(`(` + secretWord + `[\w.-]*=)[^\s"'\\&][^\s"\\&]*`),
}

// A redactor takes secrets out of text: those that it was told, and what looks like one.
type redactor struct{ secrets []string }

// learn notes a secret in all the ways in which logs and JSON write it.
func (r *redactor) learn(secret string) {
	if len(secret) < shortestSecret {
		return
	}
	quoted := strconv.Quote(secret)
	inJSON, _ := output.ToJSON(secret, "") // a string never fails
	r.secrets = append(r.secrets, secret, quoted[1:len(quoted)-1], string(inJSON[1:len(inJSON)-1]),
		url.QueryEscape(secret), url.PathEscape(secret))
}

// learnSettings notes the secrets in the settings of a broker, and those inside of their values.
func (r *redactor) learnSettings(set map[string]string) {
	for name, value := range set {
		d, isKnown := config.BrokerDef(name)
		_, query, _ := strings.Cut(value, "?")
		if d.Type != config.Password && !strings.HasSuffix(urls.Redact(value), query) {
			r.learn(query) // older brokers have logged the URL of OAuth keys with its credentials
		}
		if isKnown && d.Type != config.Password || !isKnown && !isSecretName.MatchString(name) {
			continue
		}
		if u, err := url.Parse(value); err == nil && u.Scheme != "" && !strings.Contains(value, " ") {
			r.learnURL(u) // the rest of it helps to read a log
			continue
		}

		r.learn(value)
		options, _ := security.ParseJAAS(value) // most secrets are no login module
		for option, text := range options {
			if isSecretName.MatchString(option) || strings.HasPrefix(option, "user_") {
				r.learn(text)
			}
		}
	}
}

// isSecretName matches the names of settings, options and variables that have a secret.
var isSecretName = regexp.MustCompile(secretWord + `|jaas\.config|keystore\.key`)

func (r *redactor) learnURL(u *url.URL) {
	password, _ := u.User.Password()
	r.learn(password)
	for name, values := range u.Query() {
		if isSecretName.MatchString(name) {
			r.learn(values[0])
		}
	}
}

// readVariables matches the variables that Varve and its libraries read.
var readVariables = regexp.MustCompile(`^(VARVE_|PG|AWS_|MINIO_)`)

// learnEnvironment notes the secrets in variables, such as PGPASSWORD and AWS_SECRET_ACCESS_KEY.
func (r *redactor) learnEnvironment(environ []string) {
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if readVariables.MatchString(name) && isSecretName.MatchString(name) {
			r.learn(value)
		}
	}
}

// redact returns a text without secrets.
func (r *redactor) redact(text string) string {
	// One secret may be a part of another, so the longest goes first.
	secrets := slices.SortedFunc(slices.Values(r.secrets), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a, b))
	})
	for _, secret := range slices.Compact(secrets) {
		text = strings.ReplaceAll(text, secret, configfile.HiddenValue)
	}
	text = hide(text, secretPlaces)

	// Expressions without a literal prefix are slow, and few lines have a secretWord.
	var out strings.Builder
	start, end, continues := 0, 0, false
	for line := range strings.Lines(text) {
		if trimmed := strings.TrimSpace(line); trimmed != "" {
			continues = strings.HasSuffix(trimmed, ":")
		}
		if end += len(line); continues && end < len(text) {
			continue
		}
		part := text[start:end]
		lower := strings.ToLower(part)
		if slices.ContainsFunc(secretStems, func(stem string) bool { return strings.Contains(lower, stem) }) {
			part = hide(part, namedPlaces)
		}
		out.WriteString(part)
		start = end
	}
	return out.String()
}

func hide(text string, places []*regexp.Regexp) string {
	for _, place := range places {
		text = place.ReplaceAllString(text, "${1}"+configfile.HiddenValue+"${2}")
	}
	return text
}
