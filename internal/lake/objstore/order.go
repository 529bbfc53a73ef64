package objstore

import (
	"cmp"
	"strings"
)

// Order is the order in which a store lists keys. In both orders, the keys with a common prefix are consecutive, and the files of one
// directory are in byte order.
type Order int

const (
	// ByteOrder compares keys byte by byte, so "orders-eu/a" precedes "orders/a". Amazon S3 and Google Cloud Storage use it.
	ByteOrder Order = iota
	// DirectoryOrder sorts the slash before all other bytes, so "orders/a" precedes "orders-eu/a". Azure with a hierarchical namespace and
	// SeaweedFS use it.
	DirectoryOrder
)

// String returns "bytes" or "directories".
func (o Order) String() string {
	if o == DirectoryOrder {
		return "directories"
	}
	return "bytes"
}

// Compare returns -1 if a is listed before b, +1 if it is listed after b, and 0 if they are equal.
func (o Order) Compare(a, b string) int {
	if o == ByteOrder {
		return strings.Compare(a, b)
	}

	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return +1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}

	return cmp.Compare(len(a), len(b))
}

// MayFollow reports whether a key follows another one in at least one Order.
func MayFollow(key, after string) bool {
	return ByteOrder.Compare(key, after) > 0 || DirectoryOrder.Compare(key, after) > 0
}
