package catalog

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// The contexts and scopes with a special meaning.
const (
	DefaultContext = "."
	AllContexts    = ":*:"         // as the prefix of a Filter
	GlobalScope    = ":.__GLOBAL:" // whose settings all contexts inherit last
)

// MaxSubjectBytes limits a subject with its context.
const MaxSubjectBytes = 1024

// IsQualified reports whether a subject names its context, which may be the default one.
func IsQualified(subject string) bool { return strings.HasPrefix(subject, ":.") }

// CutField splits the name of a subject that TopicNameStrategy makes into the topic, and "-key" or "-value".
func CutField(subject string) (topic, suffix string, ok bool) {
	_, name := Split(subject)
	for _, suffix := range []string{"-key", "-value"} {
		if topic, ok := strings.CutSuffix(name, suffix); ok && topic != "" {
			return topic, suffix, true
		}
	}
	return "", "", false
}

// Split returns the context of a subject, such as ".prod" for ":.prod:orders", and the name in it.
func Split(subject string) (context, name string) {
	if !IsQualified(subject) {
		return DefaultContext, subject
	}
	context, name, _ = strings.Cut(subject[1:], ":")
	return context, name
}

// ContextOf returns the context of a subject.
func ContextOf(subject string) string {
	context, _ := Split(subject)
	return context
}

// Qualify puts a subject into a context, unless it names one itself. The default context gets no prefix.
func Qualify(context, subject string) string {
	if IsQualified(subject) {
		context, subject = Split(subject)
	}
	if context == DefaultContext {
		return subject
	}
	return ":" + context + ":" + subject
}

// ParseScope checks what a config or a mode is for, and returns its canonical form: a subject, a context as
// ":.name:", or "" for the default context.
func ParseScope(scope string) (string, error) {
	context, name := Split(scope)
	if context != DefaultContext && name == "" {
		scope = Qualify(context, "") // with its closing colon
	}
	badInContext := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-", r)
	}
	var reason string
	switch {
	case len(scope) > MaxSubjectBytes:
		return "", Errorf(InvalidSubject, "The subject has %d bytes; the limit is %d", len(scope), MaxSubjectBytes)
	case !utf8.ValidString(scope) || strings.ContainsFunc(scope, unicode.IsControl):
		reason = "use UTF-8 without control characters"
	case strings.ContainsFunc(context, badInContext):
		reason = "a context has only letters, digits, '.', '_' and '-'"
	case strings.HasPrefix(name, ":.") || strings.HasPrefix(name, AllContexts):
		reason = "name exactly one context"
	case name == "__GLOBAL" || name == "__EMPTY" || name != "" && strings.HasPrefix(scope, GlobalScope):
		reason = "the name is reserved"
	default:
		return Qualify(context, name), nil
	}
	return "", Errorf(InvalidSubject, "Invalid subject %q: %s", scope, reason)
}

// ParseSubject is ParseScope for what must be a subject.
func ParseSubject(subject string) (string, error) {
	scope, err := ParseScope(subject)
	if err == nil && !IsSubject(scope) {
		return "", Errorf(InvalidSubject, "Invalid subject %q: its name is empty", subject)
	}
	return scope, err
}

// IsSubject reports whether a scope is a subject.
func IsSubject(scope string) bool {
	_, name := Split(scope)
	return name != ""
}
