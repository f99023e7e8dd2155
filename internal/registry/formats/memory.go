package formats

import (
	"varve/internal/registry/jsonschema"
	"varve/internal/registry/protobuf"
	"varve/internal/registry/schema"
)

const (
	baseMemory    = 4 << 10
	memoryPerByte = 32 // covers Avro, and is the least for the other formats
	peakToParsed  = 3  // the libraries' syntax trees are dropped
)

// PeakMemory estimates the most bytes that are live during Parse.
func PeakMemory(source schema.Source) int64 { return estimate(source, 1) }

// ParsedMemory estimates the bytes that the result of Parse retains. parsed may be nil.
func ParsedMemory(source schema.Source, parsed schema.Schema) int64 {
	if parsed == nil { // only an error, which may quote the text
		return baseMemory + int64(len(source.Text))
	}
	source.Lenient = true // the checks retain nothing
	bytes := estimate(source, peakToParsed)
	if s, ok := parsed.(*jsonschema.Schema); ok {
		bytes += int64(s.PatternMemory())
	}
	return bytes
}

func estimate(source schema.Source, divisor int) int64 {
	of := func(text string, lenient bool) int64 {
		peak := 0
		switch source.Type {
		case schema.Protobuf:
			peak = protobuf.Memory(text)
		case schema.JSON:
			peak = jsonschema.Memory(text, lenient)
		}
		return int64(max(memoryPerByte*len(text), peak/divisor))
	}
	total := baseMemory + of(source.Text, source.Lenient)
	for _, d := range source.Dependencies {
		total += of(d.Text, true)
	}
	return total
}
