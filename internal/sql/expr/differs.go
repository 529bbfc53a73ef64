package expr

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
)

// This file finds what has another answer in the PostgreSQL dialect than in the default one.

// differs passes on what PostgreSQL does instead.
func (b *Binder) differs(how string) {
	if b.Differs != nil && !b.Postgres && !b.MySQL {
		b.Differs(how)
	}
}

// zoneDiffers notes that an answer depends on the time zone, which is UTC in the default dialect.
func (b *Binder) zoneDiffers() {
	for _, zone := range b.Zones {
		if !strings.HasSuffix(zone, "UTC") && !strings.HasSuffix(zone, "GMT") {
			b.differs("uses the time zone " + zone + ", and not UTC")
		}
	}
}

func (b *Binder) operatorDiffers(op string, l, r schema.Type) {
	switch {
	case op != "/" || floating(l) || floating(r):
	case whole(l) && whole(r):
		b.differs("drops the fraction when it divides integers")
	default:
		b.differs("keeps another number of digits in a quotient")
	}
}

func (b *Binder) castDiffers(n *syntax.Cast, from schema.Type) {
	switch to := n.Type; {
	case n.Name == "float":
		b.differs("has 64 bits in a float, and not 32")
	case n.Name == "char" && n.Size < 0:
		b.differs("keeps one character in a cast to char")
	case (n.Name == "numeric" || n.Name == "decimal") && n.Size < 0 && !exact(from):
		b.differs("keeps other digits in a cast to numeric")
	case from.Kind == schema.Timestamp && timed(to) && n.Name != "timestamptz", from.Kind != schema.Timestamp && to.Kind == schema.Timestamp:
		b.zoneDiffers()
	}
}

// callDiffers looks at a call that has been bound to e, which is nil after an error.
func (b *Binder) callDiffers(name string, e *Expr) {
	if e == nil {
		return
	}
	of := func(kind schema.Kind) bool {
		return slices.ContainsFunc(e.Args, func(a *Expr) bool { return a.Type.Kind == kind })
	}

	switch name {
	case "current_date":
		b.zoneDiffers()
	case "date_trunc", "date_part", "strftime":
		if of(schema.Timestamp) {
			b.zoneDiffers()
		}
	case "round":
		if of(schema.Double) {
			b.differs("rounds half of a double to the even number")
		}
	case "substring":
		if len(e.Args) > 1 && (e.Args[1].Const == nil || e.Args[1].Const.Ints[0] < 0) {
			b.differs("does not count a negative position of a substring from the end")
		}
	}
}
