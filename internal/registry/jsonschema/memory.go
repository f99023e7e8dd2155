package jsonschema

import (
	"fmt"
	"strings"

	"varve/internal/registry/schema"
)

// The peak memory of compiling, in bytes, as measured for each part of a document.
const (
	memoryPerByte          = 16
	memoryPerSubschema     = 1400
	memoryPerValue         = 300
	memoryPerLevel         = 180  // an invalid value gets up to nine errors, each with a copy of its path
	memoryPerUnicodeClass  = 6000 // such as \p{L}
	memoryPerPatternWeight = 48

	maxMemory = 128 << 20 // for the structure of a schema and its dependencies
)

// Memory estimates the peak bytes of parsing one document, apart from PatternMemory. A dependency is lenient.
func Memory(text string, lenient bool) int {
	return memoryPerByte*len(text) + min(maxMemory,
		structureMemory(text, lenient)+memoryPerUnicodeClass*(strings.Count(text, `\p`)+strings.Count(text, `\P`)))
}

// PatternMemory estimates the bytes of the compiled patterns, which can be thousands of times their text.
func (s *Schema) PatternMemory() int { return memoryPerPatternWeight * s.patternWeight }

// structureMemory does not grow by reprinting, so what has passed checkMemory does so again once it is stored.
func structureMemory(text string, lenient bool) (total int) {
	depth, perLevel := 0, memoryPerLevel
	if lenient { // it is not checked against the metaschema
		perLevel = 0
	}
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = closingQuote(text, i)
		case 't', 'f': // true and false
			total += memoryPerSubschema
		case '{':
			total, depth = total+memoryPerSubschema, depth+1
		case '[':
			total, depth = total+memoryPerValue, depth+1
		case '}', ']':
			depth = max(0, depth-1)
		case ',':
			total += memoryPerValue + depth*perLevel
		}
	}
	return total
}

func checkMemory(src schema.Source) error {
	total := structureMemory(src.Text, src.Lenient)
	for _, d := range src.Dependencies {
		total += structureMemory(d.Text, true)
	}
	if total > maxMemory {
		return fmt.Errorf("%w: the schema and its references have too many values to compile within %d MiB",
			schema.ErrTooLarge, maxMemory>>20)
	}
	return nil
}
