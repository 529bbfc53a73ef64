// Package schemafile reads the file that a converter's schema.file names, and the Protobuf files that it imports.
package schemafile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"sluice.io/sluice/connectors/cdc/serde/protobuf"
)

// MessageOption is the option of a converter that names the Protobuf message in its file.
const MessageOption = "schema.message"

// maxBytes limits the size of a file, and that of all its imports together.
const maxBytes = 32 << 20

// IsProtobuf reports whether a converter of a class reads a file as Protobuf.
func IsProtobuf(class, path string) bool {
	ending := filepath.Ext(path)
	return ending == ".proto" || (ending != ".avsc" && strings.Contains(class, "Protobuf"))
}

// Read returns the text of a file.
func Read(path string) (string, error) {
	if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > maxBytes) {
		return "", fmt.Errorf("%s is not a file of at most %d MiB", path, maxBytes>>20)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("the file cannot be read on this node: %w", err)
	}
	return string(text), nil
}

// Invalid returns the error for a file that a parser has refused. Parsers quote their input, so the cause is left out if the file is not
// named like a schema and may be a secret.
func Invalid(path string, cause error) error {
	if ending := filepath.Ext(path); ending != ".avsc" && ending != ".proto" && !strings.HasSuffix(path, ".schema.json") {
		return fmt.Errorf("%s is not a valid schema; to see why, give it a name that ends in .avsc, .proto or .schema.json", path)
	}
	return fmt.Errorf("%s: %w", path, cause)
}

// Imports returns the texts of the files that a Protobuf schema imports, directly or not, by the names in the import statements. It reads
// each of them with read.
func Imports(path, text string, read func(path string) (string, error)) (map[string]string, error) {
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	l := loader{dir: dir, read: read, texts: map[string]string{}}
	return l.texts, l.addImports(path, text)
}

type loader struct {
	dir   string
	read  func(path string) (string, error)
	texts map[string]string
	bytes int
}

func (l *loader) addImports(path, text string) error {
	names, err := protobuf.Imports(filepath.Base(path), text)
	if err != nil {
		return Invalid(path, err)
	}

	for _, name := range names {
		if err := l.add(name); err != nil {
			return fmt.Errorf("%s imports %s: %w", filepath.Base(path), name, err)
		}
	}
	return nil
}

func (l *loader) add(name string) error {
	if _, isLoaded := l.texts[name]; isLoaded {
		return nil
	}
	path, err := l.find(name)
	if err != nil {
		return err
	}

	text, err := l.read(path)
	if err != nil {
		return err
	}

	l.texts[name] = text
	l.bytes += len(text)
	if l.bytes > maxBytes {
		return fmt.Errorf("the imported files have more than %d MiB: remove the imports that the message does not need", maxBytes>>20)
	}
	return l.addImports(path, text)
}

// find looks for an import in the schema's directory and then in those above it, because the file shop/v1/order.proto usually imports its
// neighbor as shop/v1/address.proto.
func (l *loader) find(name string) (string, error) {
	if !filepath.IsLocal(name) || filepath.Ext(name) != ".proto" {
		return "", fmt.Errorf("write the path of a .proto file relative to %s or to a directory above it, without \"..\"", l.dir)
	}

	for dir := l.dir; ; dir = filepath.Dir(dir) {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err == nil {
			return path, nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("the file cannot be found on this node: copy it to %s", filepath.Join(l.dir, name))
		}
	}
}
