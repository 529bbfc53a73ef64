package cache

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	// Ranges of a remote object become one request if at most maxGap bytes lie between them, up to maxJoined bytes. Those take about as
	// long to arrive as the first byte does.
	maxGap, maxJoined = 128 << 10, 2 << 20
	// atOnce limits the concurrent requests of one call.
	atOnce = 32
)

// Object is an object whose bytes never change. The bytes that its methods return are shared and must not be changed.
type Object struct {
	Bucket  objstore.Bucket
	Key     string
	Version Version
}

// Version tells apart objects that had the same key at different times. It may be zero if the key is never used again.
type Version struct{ Size, Modified int64 }

// Range is a part of an object.
type Range struct{ Offset, Length int64 }

// Get returns the whole object. It is kept only if it has the size that Version says.
func (o *Object) Get(ctx context.Context) ([]byte, error) {
	c := of(o.Bucket)
	if data := c.get(o, Range{0, o.Version.Size}); len(data) > 0 {
		return data, nil
	}
	data, err := o.Bucket.Get(ctx, o.Key)
	if err == nil && int64(len(data)) == o.Version.Size {
		c.put(o, 0, data)
	}
	return data, err
}

// request is one read, which answers some of the ranges of a call.
type request struct {
	Range
	answers []int
}

// ReadRanges returns the bytes of each range. Ranges may overlap, and be in any order.
func (o *Object) ReadRanges(ctx context.Context, ranges ...Range) ([][]byte, error) {
	c, remote := of(o.Bucket), objstore.Remote(o.Bucket)
	out := make([][]byte, len(ranges))
	var missing []int
	for i, r := range ranges {
		if r.Offset < 0 || r.Length < 0 {
			return nil, fmt.Errorf("read %s: there is no range of %d bytes at %d", o.Key, r.Length, r.Offset)
		}
		if r.Length == 0 {
			continue
		}

		out[i] = c.get(o, r)
		if out[i] == nil {
			missing = append(missing, i)
		}
	}

	read := func(ctx context.Context, q request) error {
		data, err := o.Bucket.ReadRange(ctx, o.Key, q.Offset, q.Length)
		if err != nil {
			return err
		}
		if int64(len(data)) != q.Length {
			return fmt.Errorf("read %s: %d bytes instead of %d: %w", o.Key, len(data), q.Length, io.ErrUnexpectedEOF)
		}

		c.put(o, q.Offset, data)
		for _, i := range q.answers {
			out[i] = slices.Clip(data[ranges[i].Offset-q.Offset:][:ranges[i].Length])
		}
		return nil
	}

	gap := int64(0)
	if remote {
		gap = maxGap
	}

	requests := join(ranges, missing, gap)
	if !remote || len(requests) <= 1 {
		for _, q := range requests {
			if err := read(ctx, q); err != nil {
				return nil, err
			}
		}
		return out, nil
	}

	g, ctx := guard.WithContext(ctx)
	g.SetLimit(atOnce)
	for _, q := range requests {
		g.Go(func() error { return read(ctx, q) })
	}
	return out, g.Wait()
}

// join returns the requests for the ranges with some indexes, which it sorts.
func join(ranges []Range, indexes []int, gap int64) []request {
	slices.SortFunc(indexes, func(a, b int) int { return cmp.Compare(ranges[a].Offset, ranges[b].Offset) })
	var out []request
	for _, i := range indexes {
		r := ranges[i]
		if len(out) > 0 {
			last := &out[len(out)-1]
			if length := r.Offset + r.Length - last.Offset; r.Offset <= last.Offset+last.Length+gap && length <= maxJoined {
				last.Length, last.answers = max(last.Length, length), append(last.answers, i)
				continue
			}
		}
		out = append(out, request{r, []int{i}})
	}

	return out
}
