// Package regex compiles the regular expressions that clients send.
package regex

import (
	"regexp"
	"regexp/syntax"
	"sync"
)

// MaxWeight bounds the weight of an expression: room for a thousand names of topics, and 1 MB once
// it is compiled.
const MaxWeight = 1 << 15

// compiling is held while an expression is parsed, which takes much more memory than is kept.
var compiling sync.Mutex

// Compile returns an expression that matches whole texts only. weight says about how many
// instructions it has, each of 40 bytes. It fails with a *syntax.Error if text is no regular
// expression, or one beyond MaxWeight: a few letters may stand for thousands of instructions.
func Compile(text string) (expression *regexp.Regexp, weight int, err error) {
	tooLarge := &syntax.Error{Code: syntax.ErrLarge}
	if len(text) > MaxWeight {
		return nil, 0, tooLarge
	}

	compiling.Lock()
	defer compiling.Unlock()

	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, 0, err // about what the client wrote, not about what is made of it below
	}
	weight = len(text) + weigh(tree, 1)
	if weight > MaxWeight {
		return nil, 0, tooLarge
	}

	expression, err = regexp.Compile(`\A(?:` + text + `)\z`)
	return expression, weight, err
}

// weigh returns about how many instructions so many copies of an expression compile to.
func weigh(tree *syntax.Regexp, copies int) int {
	n := copies
	switch tree.Op {
	case syntax.OpLiteral:
		n *= len(tree.Rune)
	case syntax.OpCharClass:
		n += len(tree.Rune) / 10 // copies share it
	case syntax.OpRepeat:
		copies *= max(tree.Min, tree.Max, 1)
	}
	for _, sub := range tree.Sub {
		n += weigh(sub, copies)
	}
	return n
}
