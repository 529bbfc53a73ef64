package sinkcatalog

import (
	"cmp"
	"errors"
	"strings"
)

// Storage is a value of catalog.storage, which says where the files of a new entry are.
type Storage string

const (
	// InLake lets an entry list the files of the Delta table.
	InLake Storage = "lake"
	// InCatalog lets an entry list copies of these files, at a location that the catalog chooses.
	InCatalog Storage = "catalog"
)

// Entries describes the entries that a node or a sink creates. A field is zero if its property is not set, which means InLake and
// version 2.
type Entries struct {
	Storage       Storage
	FormatVersion int
}

// Copies reports whether the files are copied to the catalog's storage.
func (e Entries) Copies() bool { return e.Storage == InCatalog }

// IsDefault reports whether the entries are in the lake and have version 2.
func (e Entries) IsDefault() bool { return !e.Copies() && e.FormatVersion <= 2 }

// Or returns e with the fields of defaults in place of those that are not set.
func (e Entries) Or(defaults Entries) Entries {
	return Entries{cmp.Or(e.Storage, defaults.Storage), cmp.Or(e.FormatVersion, defaults.FormatVersion)}
}

// Check returns an error unless the catalog at a value of catalog.url can have such entries.
func (e Entries) Check(address string) error {
	address = strings.ToLower(address)
	switch {
	case !e.IsDefault() && !strings.HasPrefix(address, "iceberg+"):
		return errors.New(StorageKey + " and " + FormatVersionKey + " are only for Iceberg catalogs: remove them, or set " + URLKey +
			" to iceberg+https://HOST/PATH?warehouse=NAME")
	case e.Copies() && strings.HasPrefix(address, "iceberg+glue"):
		return errors.New("a Glue catalog has no storage of its own: remove " + StorageKey + ". For S3 Tables, set " + URLKey +
			" to iceberg+https://s3tables.REGION.amazonaws.com/iceberg?warehouse=BUCKET_ARN&sigv4=s3tables&region=REGION")
	}

	return nil
}

// ParseStorage parses a value of catalog.storage, which may be empty.
func ParseStorage(text string) (Storage, error) {
	storage := Storage(strings.ToLower(text))
	if storage != "" && storage != InLake && storage != InCatalog {
		return "", errors.New("write lake or catalog")
	}
	return storage, nil
}

// ParseFormatVersion parses a value of catalog.format.version, which may be empty.
func ParseFormatVersion(text string) (int, error) {
	version, ok := map[string]int{"": 0, "2": 2, "3": 3}[text]
	if !ok {
		return 0, errors.New("write 2 or 3")
	}
	return version, nil
}
