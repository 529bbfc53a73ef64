package parquetpages

import (
	"bytes"
	"context"

	"github.com/apache/arrow/go/v17/arrow/memory"
	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/pqarrow"
)

// Misread returns a file with the same rows, in which a text column is uncompressed DELTA_BYTE_ARRAY, as release 0.7 may write it.
func Misread(ctx context.Context, data []byte, column string) ([]byte, error) {
	table, err := pqarrow.ReadTable(ctx, bytes.NewReader(data), nil, pqarrow.ArrowReadProperties{}, memory.DefaultAllocator)
	if err != nil {
		return nil, err
	}

	var out bytes.Buffer
	options := parquet.NewWriterProperties(parquet.WithDictionaryDefault(false),
		parquet.WithEncodingFor(column, parquet.Encodings.DeltaByteArray))
	err = pqarrow.WriteTable(table, &out, table.NumRows(), options, pqarrow.DefaultWriterProps())
	return out.Bytes(), err
}
