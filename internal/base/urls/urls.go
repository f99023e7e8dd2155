// Package urls handles the URLs in settings, which may contain credentials.
package urls

import (
	"cmp"
	"errors"
	"net/url"
	"regexp"
	"strings"
)

// These are patterns, because url.Parse misreads or rejects a password that is not percent-encoded.
var (
	scheme    = regexp.MustCompile(`^[\s"']*[A-Za-z][\w+.-]*://`)
	password  = regexp.MustCompile(`(?s)^([^/:]*:).*@|^[^/?]*@`) // a user without a password may be a token
	parameter = regexp.MustCompile(`(?i)([?&][^=&]*(?:pass|pwd|secret|token|credential|key|sig|auth|code)[^=&]*=)[^&]+`)
)

// Redact hides the credentials in a value that is a URL, and returns other values unchanged.
func Redact(value string) string {
	if !strings.Contains(value, "://") {
		return value
	}
	prefix := scheme.FindString(value)
	if prefix == "" {
		return value
	}
	rest := value[len(prefix):]
	if parameter.MatchString(password.FindString(rest)) {
		return prefix + "[hidden]" // the @ may belong to either secret
	}
	return prefix + parameter.ReplaceAllString(password.ReplaceAllString(rest, "${1}[hidden]@"), "${1}[hidden]")
}

// FilePath returns the path of a file URL, and "" for an HTTP or HTTPS URL. Anything else is an
// error, which does not quote the value.
func FilePath(value string) (string, error) {
	u, err := url.Parse(value)
	switch {
	case err != nil:
	case (u.Scheme == "https" || u.Scheme == "http") && u.Hostname() != "":
		return "", nil
	case u.Scheme == "file" && (u.Host == "" || u.Host == "localhost") && u.Path+u.Opaque != "":
		return cmp.Or(u.Path, u.Opaque), nil
	}
	return "", errors.New("use https://HOST/PATH, http://HOST/PATH or file:/PATH, with special characters " +
		"percent-encoded")
}

// Cause returns the error of an HTTP client without the URL that it quotes.
func Cause(err error) error {
	if quoting, ok := errors.AsType[*url.Error](err); ok {
		return quoting.Err
	}
	return err
}
