package dv

import "strconv"

// Storage types of a Descriptor.
const (
	// StorageUUID: PathOrInlineDv is an optional prefix and the Z85 text of the UUID in the file's name.
	StorageUUID = "u"
	// StorageInline: PathOrInlineDv is the Z85 text of the vector itself.
	StorageInline = "i"
	// StoragePath: PathOrInlineDv is an absolute URI.
	StoragePath = "p"
)

// Descriptor is the location of a data file's deletion vector. Two descriptors refer to the same vector if their
// UniqueIDs are equal.
type Descriptor struct {
	StorageType    string `json:"storageType"`
	PathOrInlineDv string `json:"pathOrInlineDv"`
	// Offset is the start of the vector in its file, and nil for an inline vector. If it is missing the protocol says
	// 0, but some readers assume 1, so writers always set it.
	Offset *int32 `json:"offset,omitempty"`
	// SizeInBytes is the size of the serialised vector, including the magic number but not the checksum.
	SizeInBytes int32 `json:"sizeInBytes"`
	// Cardinality is the number of deleted rows.
	Cardinality int64 `json:"cardinality"`
}

// UniqueID returns the id of the vector within its table: storage type and path, followed by @offset if there is an
// offset.
func (d Descriptor) UniqueID() string {
	id := d.StorageType + d.PathOrInlineDv
	if d.Offset != nil {
		id += "@" + strconv.FormatInt(int64(*d.Offset), 10)
	}
	return id
}
