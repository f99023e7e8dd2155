package testcli

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// programName matches where a command line begins.
	programName = regexp.MustCompile(`(?:^|[^\w./=@:-])varve +`)
	// shellWord matches a word as a shell reads it. A quote counts only where prose has no apostrophe.
	shellWord = regexp.MustCompile(`^(?:(?:[\w.-]+=)?(?:(?:'[^']*'|\\')+|"[^"\n]*")|[^\s"|&;<>()#` + "`" + `]+)`)
	// shellQuotes matches the parts of a word that a shell takes literally.
	shellQuotes = regexp.MustCompile(`'([^']*)'|"([^"]*)"|\\(')`)
	// wordGap matches what separates two words of one command line.
	wordGap = regexp.MustCompile(`^(?: |\\\n)+`)
)

// AdvisedIn returns the arguments of each varve command in a text. A command ends with its line, a backtick, a
// punctuation mark, or a sign at which a shell would end it. Prose that follows without one of these is part of it.
func AdvisedIn(text string) (commands [][]string) {
	for _, at := range programName.FindAllStringIndex(text, -1) {
		if args := splitCommand(text[at[1]:]); len(args) > 0 {
			commands = append(commands, args)
		}
	}
	return commands
}

func splitCommand(text string) (args []string) {
	for {
		word := shellWord.FindString(text)
		bare := strings.TrimRight(word, ".,:")
		if bare == "" || bare == "varve" {
			return args
		}
		args = append(args, shellQuotes.ReplaceAllString(bare, "$1$2$3"))

		gap := wordGap.FindString(text[len(word):])
		if bare != word || gap == "" {
			return args
		}
		text = text[len(word)+len(gap):]
	}
}

// Advice returns the arguments of the first command in a message that begins with the words of prefix, as printed.
// The test fails if there is none.
func Advice(t *testing.T, message, prefix string) []string {
	t.Helper()
	want := strings.Fields(prefix)
	for _, args := range AdvisedIn(message) {
		if len(args) >= len(want) && slices.Equal(args[:len(want)], want) {
			return args
		}
	}
	t.Fatalf("no advice to run varve %s in\n%s", prefix, message)
	return nil
}

// RunAdvice runs the command that Advice finds, wants it to succeed, and returns what VarveSays does. more is for what
// the message leaves to the user, such as the flags of the connection.
func RunAdvice(t *testing.T, message, prefix string, more ...string) string {
	t.Helper()
	return MustSay(t, "", append(Advice(t, message, prefix), more...)...)
}
