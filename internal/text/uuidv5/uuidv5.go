// Package uuidv5 derives UUIDs from names, which the standard library's uuid cannot do.
package uuidv5

import (
	"crypto/sha1"
	"uuid"
)

// New returns the UUID of version 5 for a name in a namespace, as RFC 9562 defines it.
func New(namespace uuid.UUID, name []byte) uuid.UUID {
	sum := sha1.Sum(append(namespace[:], name...))
	id := uuid.UUID(sum[:16])
	id[6] = id[6]&0x0f | 0x50 // the version
	id[8] = id[8]&0x3f | 0x80 // the variant
	return id
}
