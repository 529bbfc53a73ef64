package parquetpages

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/file"
)

// Misread returns a file with the same rows, in which a text column is uncompressed DELTA_BYTE_ARRAY, as release 0.7 may write it.
// It avoids Arrow's package pqarrow, whose dependencies would add two minutes of compiling to the first make test.
func Misread(data []byte, column string) ([]byte, error) {
	reader, err := file.NewParquetReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}

	var out bytes.Buffer
	options := parquet.NewWriterProperties(parquet.WithDictionaryDefault(false), parquet.WithStats(false),
		parquet.WithEncodingFor(column, parquet.Encodings.DeltaByteArray))
	writer := file.NewParquetWriter(&out, reader.MetaData().Schema.Root(), file.WithWriterProps(options))

	for g := range reader.NumRowGroups() {
		from := reader.RowGroup(g)
		to := writer.AppendRowGroup()
		for c := range from.NumColumns() {
			if err := copyColumn(to, from, c); err != nil {
				return nil, fmt.Errorf("column %d: %w", c, err)
			}
		}
	}

	err = writer.Close()
	return out.Bytes(), err
}

func copyColumn(to file.SerialRowGroupWriter, from *file.RowGroupReader, column int) error {
	reader, readErr := from.Column(column)
	writer, writeErr := to.NextColumn()
	if err := errors.Join(readErr, writeErr); err != nil {
		return err
	}

	switch reader := reader.(type) {
	case *file.BooleanColumnChunkReader:
		return copyValues(writer, reader)
	case *file.Int32ColumnChunkReader:
		return copyValues(writer, reader)
	case *file.Int64ColumnChunkReader:
		return copyValues(writer, reader)
	case *file.Float32ColumnChunkReader:
		return copyValues(writer, reader)
	case *file.Float64ColumnChunkReader:
		return copyValues(writer, reader)
	case *file.ByteArrayColumnChunkReader:
		return copyValues(writer, reader)
	case *file.FixedLenByteArrayColumnChunkReader:
		return copyValues(writer, reader)
	}

	return fmt.Errorf("the type %s cannot be copied", reader.Type())
}

type valueReader[T any] interface {
	file.ColumnChunkReader
	ReadBatch(size int64, values []T, definitions, repetitions []int16) (levels int64, read int, err error)
}

type valueWriter[T any] interface {
	WriteBatch(values []T, definitions, repetitions []int16) (int64, error)
}

// copyValues copies one value at a time, since a larger batch could refer to a page whose buffer the reader has reused.
func copyValues[T any](writer file.ColumnChunkWriter, reader valueReader[T]) error {
	value := make([]T, 1)
	definition := make([]int16, 1)
	repetition := make([]int16, 1)

	for reader.HasNext() {
		_, read, err := reader.ReadBatch(1, value, definition, repetition)
		if err != nil {
			return err
		}
		if _, err := writer.(valueWriter[T]).WriteBatch(value[:read], definition, repetition); err != nil {
			return err
		}
	}

	return reader.Err()
}
