package serde

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/zlib"
)

// The frame of AWS Glue is a version, the compression and the UUID of a schema's version.
const (
	glueVersion = 3
	gluePlain   = 0
	glueZlib    = 5
	glueFrame   = 18

	// maxInflated limits a value after decompression.
	maxInflated = 64 << 20
)

// Glue makes the converter accept the frames of AWS Glue's schema registry.
func (c *Converter) Glue() { c.glue = true }

func glue(b []byte) (f frame, ok bool) {
	if len(b) < glueFrame || b[0] != glueVersion || (b[1] != gluePlain && b[1] != glueZlib) {
		return f, false
	}
	f.ref.Kind, f.ref.Zlib, f.skip = ByGlue, b[1] == glueZlib, glueFrame
	copy(f.ref.GUID[:], b[2:])
	return f, true
}

// inflaters holds readers of zlib, which are too large to make one for each record.
var inflaters sync.Pool

// inflating returns a program that decompresses the data for p.
func inflating(p program) program {
	return func(dst, in []byte) ([]byte, error) {
		var err error
		r, _ := inflaters.Get().(io.ReadCloser)
		if r == nil {
			r, err = zlib.NewReader(bytes.NewReader(in))
		} else {
			err = r.(zlib.Resetter).Reset(bytes.NewReader(in), nil)
		}

		if err == nil {
			in, err = io.ReadAll(io.LimitReader(r, maxInflated+1))
			inflaters.Put(r)
		}

		switch {
		case err != nil:
			return nil, fmt.Errorf("it cannot be decompressed: %w", err)
		case len(in) > maxInflated:
			return nil, fmt.Errorf("it has more than %d MiB after decompression", maxInflated>>20)
		}

		return p(dst, in)
	}
}
