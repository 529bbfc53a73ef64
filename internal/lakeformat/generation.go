package lakeformat

// This file has the arithmetic of the offsets in bronze tables.
//
// When a topic is recreated, its bronze table continues in a new generation, which adds a base to Kafka's offsets. Bases are multiples of
// Span, so an offset alone shows whether it is from a later generation than another one, whatever their partitions are.

// GenerationSpan divides every base. Tables store such offsets, so it must never change.
const GenerationSpan = 1_000_000_000_000

// NextGeneration returns the base of the generation that follows an offset.
func NextGeneration(offset int64) int64 { return GenerationFloor(offset) + GenerationSpan }

// GenerationFloor returns the highest possible base that is not above an offset.
func GenerationFloor(offset int64) int64 { return offset / GenerationSpan * GenerationSpan }

// IsGenerationBase reports whether a generation other than the first can begin at an offset.
func IsGenerationBase(offset int64) bool { return offset > 0 && offset%GenerationSpan == 0 }
