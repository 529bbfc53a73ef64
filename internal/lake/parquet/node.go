package parquet

import (
	"errors"
	"fmt"
	"strings"
)

var (
	// ErrCorrupt is wrapped by errors about bytes that violate the format.
	ErrCorrupt = errors.New("corrupt Parquet")
	// ErrUnsupported is wrapped by errors about features that this package does not support.
	ErrUnsupported = errors.New("unsupported Parquet")
)

// Type is a physical type.
type Type int32

// Physical types, with the numbers of the format.
const (
	Boolean Type = iota
	Int32
	Int64
	Int96
	Float
	Double
	ByteArray
	FixedLenByteArray
)

var typeNames = [...]string{"BOOLEAN", "INT32", "INT64", "INT96", "FLOAT", "DOUBLE", "BYTE_ARRAY", "FIXED_LEN_BYTE_ARRAY"}

// String returns the format's name.
func (t Type) String() string {
	if t >= 0 && int(t) < len(typeNames) {
		return typeNames[t]
	}
	return fmt.Sprintf("type(%d)", int32(t))
}

// Repetition is the number of times that a node may occur in its parent.
type Repetition int32

// Repetitions, with the numbers of the format.
const (
	Required Repetition = iota
	Optional
	Repeated
)

// Logical is the meaning of a node, whether it comes from a converted or a logical type.
type Logical uint8

// Meanings that matter to readers of tables.
const (
	NoLogical Logical = iota
	LogicalString
	LogicalMap
	LogicalMapKeyValue // legacy
	LogicalList
	LogicalEnum
	LogicalDecimal
	LogicalDate
	LogicalTime
	LogicalTimestamp
	LogicalInt
	LogicalNull
	LogicalJSON
	LogicalBSON
	LogicalUUID
	LogicalFloat16
	LogicalVariant
	LogicalInterval
)

// Unit is the resolution of a LogicalTime or LogicalTimestamp.
type Unit uint8

// Units of time.
const (
	Millis Unit = iota
	Micros
	Nanos
)

// Node is a node of a schema. It is immutable once the file is open.
type Node struct {
	Name string
	Rep  Repetition
	// FieldID is valid if HasFieldID is set.
	FieldID    int32
	HasFieldID bool
	Logical    Logical
	// Precision and Scale are set for LogicalDecimal.
	Precision, Scale int32
	// Unit and UTC (isAdjustedToUTC) are set for LogicalTime and LogicalTimestamp.
	Unit Unit
	UTC  bool
	// BitWidth and Signed are set for LogicalInt.
	BitWidth int8
	Signed   bool

	// Children is nil for a leaf.
	Children []*Node

	// Type, and TypeLength for FixedLenByteArray, are set for leaves.
	Type       Type
	TypeLength int32

	// MaxDef and MaxRep are the levels of a present value of this node. Column is the index of a leaf in the file, or
	// -1 for a group. Finish sets them.
	MaxDef, MaxRep uint8
	Column         int
	parent         *Node
}

// IsLeaf reports whether the node has values.
func (n *Node) IsLeaf() bool { return n.Children == nil }

// Path returns the names below the root, joined by dots.
func (n *Node) Path() string { return strings.Join(n.path(), ".") }

func (n *Node) path() []string {
	if n.parent == nil {
		return nil
	}
	return append(n.parent.path(), n.Name)
}

// Finish sets levels, columns and parents below a root. It returns the leaves in the order of the columns.
func Finish(root *Node) ([]*Node, error) {
	var leaves []*Node
	var walk func(n *Node, def, rep, depth int) error
	walk = func(n *Node, def, rep, depth int) error {
		switch {
		case depth == 0: // the repetition of the root has no meaning
		case n.Rep == Optional:
			def++
		case n.Rep == Repeated:
			def++
			rep++
		}

		if def > 255 || depth > 200 {
			return fmt.Errorf("%w: schema is nested too deeply", ErrUnsupported)
		}
		n.MaxDef, n.MaxRep, n.Column = uint8(def), uint8(rep), -1
		if n.IsLeaf() {
			n.Column = len(leaves)
			leaves = append(leaves, n)
			return nil
		}

		for _, c := range n.Children {
			c.parent = n
			if err := walk(c, def, rep, depth+1); err != nil {
				return err
			}
		}
		return nil
	}
	if err := walk(root, 0, 0, 0); err != nil {
		return nil, err
	}
	return leaves, nil
}
